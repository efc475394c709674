"""`flows`: the connections that nodes have seen, and the policies that would allow just those."""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import sys
from collections.abc import Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

from ovnloom.cli.kubectl_ko.aggregated import Parser, api_failure, api_path, ask_plugin
from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.kubectl_ko.errors import CommandError, UsageError, explain_kubectl

UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}


def flows(cluster: Cluster, words: list[str]) -> None:
    if words[:1] == ["suggest"]:
        suggest(cluster, words[1:])
        return
    parser = Parser("kubectl ko flows", description="Shows new connections and dropped packets. See also: kubectl ko flows suggest -h")
    parser.add_argument("-n", "--namespace", help="one end is in this Namespace; default: all that you may see")
    parser.add_argument("-A", "--all-namespaces", dest="namespace", action="store_const", const=None, help="the default")
    parser.add_argument("--pod", metavar="[[KIND/]NAMESPACE/]NAME", help="one end is this Pod, workload, machine or Service")
    parser.add_argument("--verdict", choices=("allowed", "dropped", "audited", "sent"), type=str.lower, help="audited: would be dropped")
    parser.add_argument("--port", type=int, help="of the destination or its Service")
    parser.add_argument("--since", type=duration, help="such as 30s or 2h; default: 5m, or only new flows with --follow")
    parser.add_argument("--limit", type=int, default=1000, help="show only so many of the latest; default: 1000")
    parser.add_argument("--probes", action="store_true", help="include connections from a node to its own Pods")
    parser.add_argument("-f", "--follow", action="store_true")
    parser.add_argument("-o", "--output", choices=("text", "json"), default="text", help="json: one flow a line")
    options = parser.parse_args(words)
    qualifier, _, pod = (options.pod or "").rpartition("/")
    namespace = qualifier.rpartition("/")[2]  # explain and trace name a kind first
    if namespace and options.namespace not in (None, namespace):
        raise UsageError("--pod and --namespace name different Namespaces")
    query = {name: getattr(options, name) for name in ("verdict", "port", "limit")}
    query |= {"namespace": namespace or options.namespace, "pod": pod, "local": json.dumps(options.probes)}
    query["since"] = options.since or (0 if options.follow else 300)
    warned = list[str]()
    for answer in followed(cluster, query) if options.follow else [ask_plugin(cluster, "flows", "flows", **query)]:
        for flow in answer["items"]:
            print(json.dumps(flow) if options.output == "json" else flow_line(flow))
        sys.stdout.flush()
        notes = [f"warning: {warning}" for warning in answer["warnings"] if warning not in warned]
        notes += [f"{answer['omitted']} earlier flows are left out; add a filter, or raise --limit"] if answer.get("omitted") else []
        notes += [] if answer["items"] or options.follow else [f"no such flows in the last {query['since']} s"]
        sys.stderr.writelines(f"{note}\n" for note in notes)
        warned = answer["warnings"]


def duration(text: str) -> int:
    if not re.fullmatch(r"(\d+[smhd])+", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a duration such as 30s, 5m or 1h30m")
    return sum(int(number) * UNITS[unit] for number, unit in re.findall(r"(\d+)(\w)", text))


def followed(cluster: Cluster, query: Mapping[str, Any]) -> Iterator[Any]:
    argv = cluster.kubectl_argv("get", "--raw", api_path("flows", "updates", {**query, "watch": "true"}))
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as watch:
        assert watch.stdout and watch.stderr
        try:
            yield from (json.loads(line) for line in watch.stdout if line.endswith("}\n"))
            complaint = watch.stderr.read()
        finally:
            watch.terminate()
    raise api_failure(cluster, "flows", explain_kubectl(complaint or "the server has ended the watch; run the command again"))


def flow_line(flow: Mapping[str, Any]) -> str:
    port = f"{flow['port']}/{flow['protocol']}" if flow["port"] else flow["protocol"]
    port += "6" if ":" in flow["source"]["address"] and flow["protocol"].isalpha() else ""
    service = f" via {endpoint_name(flow['service'])}:{flow['servicePort']}" if "service" in flow else ""
    is_denied = flow["verdict"] in ("dropped", "audited")
    rules = [rule_name(rule) for rule in flow.get("rules", ()) if (rule["action"] == "allow") != is_denied]
    why = ", ".join(rules) or flow.get("reason") or ("its arrival was not seen" if flow["verdict"] == "sent" else "")
    if flow["verdict"] == "audited":
        why = f"would be dropped by {why}"
    ends = f"{endpoint_name(flow['source'])} -> {endpoint_name(flow['destination'])}"
    count = f" ({flow['count']} times)" if flow["count"] > 1 else ""
    return f"{datetime.fromtimestamp(flow['time']):%H:%M:%S}  {flow['verdict']:7}  {ends} {port}{service}{count}  {why}".rstrip()


def endpoint_name(endpoint: Mapping[str, str]) -> str:
    if "domain" in endpoint:
        return f"{endpoint['domain']} ({endpoint['address']})"
    prefix = {"Service": "svc", "Node": "node"}.get(endpoint["kind"])
    return "/".join(filter(None, (prefix, endpoint.get("namespace"), endpoint["name"]))) if "name" in endpoint else endpoint["address"]


def rule_name(rule: Mapping[str, Any]) -> str:
    name = "/".join(filter(None, (rule.get("namespace"), rule.get("name"))))
    text = " ".join(filter(None, (rule["kind"], name, rule.get("field"), rule.get("domain"))))
    return f"{text}: no {rule['direction']} rule allows it" if rule.get("isolation") else text


def suggest(cluster: Cluster, words: list[str]) -> None:
    about = "Writes NetworkPolicies that allow the connections that were seen and nothing else, and expectations for `verify`."
    parser = Parser("kubectl ko flows suggest", description=about)
    parser.add_argument("-n", "--namespace", required=True)
    parser.add_argument("--since", type=duration, help="such as 2h; default: all that is recorded")
    parser.add_argument("--audit", action="store_true", help="write policies that drop nothing: flows shows what they would drop")
    parser.add_argument("--addresses", action="store_true", help="allow outside destinations by address, even where the name is known")
    parser.add_argument("--dir", type=Path, default=Path(), help="where to write the two files; default: here")
    parser.add_argument("--force", action="store_true", help="overwrite them")
    options = parser.parse_args(words)
    switches = {name: "true" for name in ("audit", "addresses") if getattr(options, name)}  # an older server knows neither
    answer = ask_plugin(cluster, "flows", "suggestions", namespace=options.namespace, since=options.since, **switches)
    policies, expectations = (options.dir / f"{options.namespace}-{name}" for name in ("policies.yaml", "expectations.txt"))
    if not options.force and (existing := next(filter(Path.exists, (policies, expectations)), None)):
        raise CommandError(f"{existing} exists; move it away, or add --force")
    try:
        options.dir.mkdir(parents=True, exist_ok=True)
        policies.write_text("".join(f"# {warning}\n" for warning in answer["warnings"]) + answer["policies"])
        expectations.write_text(answer["expectations"])
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}") from None
    sys.stderr.writelines(f"note: {warning}\n" for warning in answer["warnings"])
    print(f"wrote {policies} and {expectations}. Existing policies still count. Check these on the page, or with:")
    manifests = f"-f {policies}{' --enforce' if options.audit else ''}"
    print(f"  kubectl ko verify {expectations} {manifests}\n  kubectl ko plan {manifests}")
    if options.audit:
        print(f"Once applied, see what they would drop with:\n  kubectl ko flows -n {options.namespace} --verdict audited")
