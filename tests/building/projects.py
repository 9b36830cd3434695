"""Small submissions for real toolchains. Each passes `TEST`."""

import json
import shlex
from pathlib import Path

from tests.programs import need

TEST = "viewservice::test_first_primary"
SERVERS = {file.name: file.read_text(encoding="utf-8") for file in Path(__file__).with_name("servers").iterdir()}
C = {"view.c": SERVERS["view.c"], "first.c": "int first_view(void) { return 1; }\n"}
MAKEFILE = """\
server: obj/view.o libfirst.so
\tcc -pthread -o $@ $< -L. -lfirst -Wl,-rpath,$(PWD)
libfirst.so: obj/first.o
\tcc -shared -o $@.1 $< && ln -sf $@.1 $@
obj/%.o: %.c
\tcc -MMD -fPIC -c -o $@ $<
"""
CMAKE = """\
cmake_minimum_required(VERSION 3.10)
project(view C CXX)
add_library(first SHARED first.cpp)
add_executable(server view.c)
target_link_libraries(server first pthread)
"""
CRATE = '[package]\nname = "{}"\nversion = "1.0.0"\nedition = "2021"\n'
RUST = {
    "Cargo.toml": CRATE.format("server") + '[dependencies]\nfirst = "1"\n',
    "src/main.rs": SERVERS["view.rs"],
    ".cargo/config.toml": '[source]\ncrates-io.replace-with = "own"\nown.directory = "vendor"\n',
    "vendor/first/Cargo.toml": CRATE.format("first"),
    "vendor/first/src/lib.rs": "pub const VIEW: u8 = 1;\n",
    "vendor/first/.cargo-checksum.json": '{"files": {}}',
}
CPP = '#include <string>\nextern "C" int first_view() { return std::stoi("1"); }\n'
PROJECTS = {
    "make": ("make -j2 server", "./server", C | {"Makefile": MAKEFILE, "obj": None}),
    "cargo": ("cargo build", "target/debug/server", RUST),
    "cmake": (
        "sh -c 'cmake -B out && cmake --build out'",
        "out/server",
        C | {"CMakeLists.txt": CMAKE, "first.cpp": CPP},
    ),
    "javac": ("javac -d classes View.java", "java -cp classes View", {"View.java": SERVERS["View.java"]}),
}


def write(folder, build, command, files):
    """Write a submission. In `files`, None stands for a folder."""
    toml = f"[lab1_pbservice]\nbuild = {json.dumps(shlex.split(build))}\ncommand = {json.dumps(command.split())}\n"
    for name, text in (files | {"lab.toml": toml}).items():
        path = Path(folder, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.mkdir() if text is None else path.write_text(text, encoding="utf-8")
    return Path(folder)


def project(folder, tool):
    need(tool, "cc")
    return write(folder, *PROJECTS[tool])
