import java.io.IOException;
import java.net.*;
import java.nio.file.*;

/** Like view.c. The compiler must read this “comment” as UTF-8. */
class View {
    static volatile String view = "\0\240\240";

    static void answer(Socket connection) {
        byte[] frame = new byte[100];
        try {
            while (connection.getInputStream().read(frame) > 0) {
                if (frame[4] == 'P') view = "\1\244pb-1\240";
                connection.getOutputStream().write(("\224\1" + (char) frame[2] + "\300\223" + view).getBytes("latin1"));
            }
        } catch (IOException closed) {
        }
    }

    public static void main(String[] args) throws IOException {
        var listener = new ServerSocket(0, 8, InetAddress.getByName("127.0.0.1"));
        Path own = Files.createDirectories(Path.of(args[2], args[1]));
        Files.move(Files.writeString(own.resolve(".new"), "127.0.0.1 " + listener.getLocalPort() + "\n"), own.resolve(args[1]));
        while (true) {
            Socket connection = listener.accept();
            new Thread(() -> answer(connection)).start();
        }
    }
}
