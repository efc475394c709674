"""`page`: opens the web page through `kubectl proxy`, which adds the user's credentials and passes on only its paths."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import webbrowser

from ovnloom.cli.kubectl_ko.aggregated import Parser, ask_plugin
from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.kubectl_ko.errors import CommandError, explain_kubectl

PAGE_PATHS = r"^/apis/(page|flows)\.ovnloom\.io/v1/[a-z]+(/|/[a-z]+\.[a-z]+)?$"


def page(cluster: Cluster, words: list[str]) -> None:
    parser = Parser("kubectl ko page", description="Opens the map of the network in your browser, with your permissions.")
    parser.add_argument("--port", type=int, default=8642, help="on 127.0.0.1; default: 8642. 0 takes any free one")
    parser.add_argument("--no-open", action="store_true", help="only print the address")
    options = parser.parse_args(words)
    ask_plugin(cluster, "page", "")
    has_desktop = sys.platform != "linux" or not {"DISPLAY", "WAYLAND_DISPLAY", "BROWSER"}.isdisjoint(os.environ)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    argv = cluster.kubectl_argv("proxy", f"--port={options.port}", f"--accept-paths={PAGE_PATHS}")
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as proxy:
        assert proxy.stdout
        line = ""
        try:
            for line in proxy.stdout:  # it also logs each watch that the browser closes
                if line.startswith("Starting to serve on"):
                    address = f"http://{line.split()[-1]}/apis/page.ovnloom.io/v1/ui/"
                    print(f"{address}\nPress Ctrl+C to stop.", flush=True)
                    if has_desktop and not options.no_open:
                        webbrowser.open(address)
        finally:
            proxy.terminate()
    raise CommandError(explain_kubectl(line) + ("; choose another --port" if "listen" in line else ""))
