"""Compiles preprocessed C for emulated machines, as distcc does. Arguments: its address and its port.

A request has the source as its body, and the compiler's options in the header ``Options``. The answer is the object file.
"""

from __future__ import annotations

import subprocess
import sys
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from importlib import resources

ZIG = str(resources.files("ziglang") / "zig")
CODE_OPTIONS = ("-g", "-O", "--target=", "-std=", "-mcpu=", "-ftrap-function=")  # the others are for the preprocessor, or for warnings


class Compiler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        source = self.rfile.read(int(self.headers["Content-Length"]))
        options = [word for word in self.headers["Options"].split() if word.startswith(CODE_OPTIONS)]
        argv = [ZIG, "clang", *options, "-w", "-x", "cpp-output", "-c", "-", "-o", "-"]
        clang = subprocess.run(argv, input=source, stdout=subprocess.PIPE, check=False)
        self.send_response(HTTPStatus.BAD_REQUEST if clang.returncode else HTTPStatus.OK)
        self.send_header("Content-Length", str(len(clang.stdout)))
        self.end_headers()
        self.wfile.write(clang.stdout)


if __name__ == "__main__":
    server = ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Compiler)
    print("ready", flush=True)
    server.serve_forever()
