"""Takes off a node what the plugin has left there.

start-agent.sh runs it when the plugin is not enabled any more. After ``helm uninstall``, when neither the switch nor the API server can be
asked, cleanup-node.py runs it with ``--stopped FOLDER``, the folder of the switch's sockets. Then await-cleanup.py calls
``unmark_all_nodes``.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import shutil
from pathlib import Path

from ovnloom.plugins.encryption import kernel, programs, switch
from ovnloom.plugins.encryption.mesh import FOLDER, switch_folder
from ovnloom.plugins.encryption.model import DEVICES, ROTATE_KEY, TUNNEL_MODE, WIREGUARD_KEYS
from ovnloom.plugins.encryption.rules import BRIDGE
from ovnloom.sdk.commands import configure_log
from ovnloom.sdk.kernel import NftTables
from ovnloom.sdk.kubernetes import NODES, ApiError, Client
from ovnloom.sdk.names import AWAITED_TABLE, TUNNEL_OVERHEAD

PEER_GRACE = 3.0  # seconds for the peers to see that this node has no key any more; until then it still decrypts what they send


async def leave(node: str, kubeconfig: str) -> None:
    """Raises ``OSError`` and ``ApiError``. What start-agent.sh looks for goes last, so it tries again."""
    folder = switch_folder()
    state = await switch.read(folder)
    # It stops encrypting before the peers forget its key.
    NftTables(kernel.FILTER_TABLE).apply("")
    kernel.remove_routes()
    switch.disconnect_bridges(state, folder)
    async with Client.load(kubeconfig) as client:
        await unmark_node(client, node)
    await asyncio.sleep(PEER_GRACE)
    programs.change(*switch.VSCTL, "--if-exists", "del-br", BRIDGE)
    clean_kernel(folder)
    programs.change(*switch.VSCTL, "--no-wait", "remove", switch.DATABASE, ".", "external_ids", AWAITED_TABLE, TUNNEL_OVERHEAD)


async def unmark_node(client: Client, name: str) -> None:
    """Removes the plugin's label and annotations from a Node. Raises ``ApiError``."""
    marks = {"labels": {TUNNEL_MODE: None}, "annotations": {WIREGUARD_KEYS: None, ROTATE_KEY: None}}
    body = json.dumps({"metadata": marks}).encode()
    await client.request("PATCH", NODES.path(name=name), body=body, content_type="application/merge-patch+json")


async def unmark_all_nodes(client: Client) -> None:
    """Raises ``ApiError``."""
    for node in json.loads(await client.request("GET", NODES.path()))["items"]:
        try:
            await unmark_node(client, node["metadata"]["name"])
        except ApiError as error:
            if not error.not_found:
                raise


def clean_kernel(folder: Path) -> None:
    """Raises ``OSError``."""
    NftTables(kernel.FILTER_TABLE, kernel.DETOUR_TABLE).apply("")
    kernel.remove_routes()
    with kernel.of_node() as node:
        for name in (BRIDGE, *(device.name for device in DEVICES)):
            node.delete_link(name)
    switch.forget_flows(folder)
    shutil.rmtree(folder / FOLDER, ignore_errors=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--stopped", type=Path)
    parser.add_argument("--kubeconfig", default="")
    arguments = parser.parse_args()
    configure_log("info")
    try:
        if arguments.stopped:
            clean_kernel(arguments.stopped)
        else:
            asyncio.run(leave(os.environ["NODE_NAME"], arguments.kubeconfig))
    except (OSError, ApiError) as error:
        raise SystemExit(f"cannot clean up the plugin encryption on this node: {error}") from None


if __name__ == "__main__":
    main()
