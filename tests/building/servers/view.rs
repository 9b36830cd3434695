// Like view.c.
use std::io::{Read, Result, Write};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::{env, fs, net, path::Path, thread};

static PINGED: AtomicBool = AtomicBool::new(false);

fn answer(mut connection: net::TcpStream) -> Result<()> {
    let mut frame = [0; 100];
    while connection.read(&mut frame)? > 0 {
        PINGED.fetch_or(frame[4..].starts_with(b"Ping"), SeqCst);
        let (number, names): (u8, &[u8]) =
            if PINGED.load(SeqCst) { (first::VIEW, b"\xa4pb-1\xa0") } else { (0, b"\xa0\xa0") };
        connection.write_all(&[&[0x94, 1, frame[2], 0xc0, 0x93, number], names].concat())?;
    }
    Ok(())
}

fn main() -> Result<()> {
    let args: Vec<_> = env::args().collect();
    let (listener, own) = (net::TcpListener::bind("127.0.0.1:0")?, Path::new(&args[3]).join(&args[2]));
    fs::create_dir_all(&own)?;
    fs::write(own.join(".new"), format!("127.0.0.1 {}\n", listener.local_addr()?.port()))?;
    fs::rename(own.join(".new"), own.join(&args[2]))?;
    loop {
        let connection = listener.accept()?.0;
        thread::spawn(|| answer(connection));
    }
}
