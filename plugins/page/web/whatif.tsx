// The answer of `plan` for a manifest.
import { useRef, useState } from "preact/hooks";
import { type Answer, ApiError, request, url, useAnswer } from "./api";
import { FLOWS_OFF } from "./flows";
import { Notice, Pending, Select, Table, Title } from "./parts";
import { ObjectName } from "./why";

type Plan = {
  requested: { action: string | null; object: string }[];
  rows: { action: string; table: string; key?: string }[];
  totalRows: number;
  problems: { object: string; message: string }[];
  notes: string[];
  connections: { changed: { name: string; cut: boolean; reason: string }[]; unchecked?: number; warnings: string[] } | null;
  unseen?: string; // why there are no connections
};

const MAX_BYTES = 1_000_000;
const TOO_LARGE = "The manifest is larger than 1 MB. Use kubectl ko plan for it.";

/** PowerShell writes UTF-16. */
async function textOf(file: File): Promise<string> {
  const bytes = new Uint8Array(await file.arrayBuffer());
  return new TextDecoder(bytes[0] === 0xff ? "utf-16le" : bytes[0] === 0xfe ? "utf-16be" : "utf-8").decode(bytes);
}

async function plan({ manifest = "", ...options }: Record<string, string>): Promise<Plan> {
  if (manifest.length > MAX_BYTES) throw new Error(TOO_LARGE);
  const first = /namespace"?: *["']?([a-z0-9-]+)/.exec(manifest)?.[1] ?? options.namespace;
  let body = manifest, unseen;
  try {
    body += `\n---\n${await (await request(url("flows", "questions", { first }))).text()}`;
  } catch (error) {
    unseen = error instanceof ApiError && error.off ? FLOWS_OFF : (error as Error).message;
  }
  return { unseen, ...(await (await request(url("page", "previews", options), { method: "POST", body })).json()) };
}

const Planned = ({ plan: { requested, rows, totalRows, problems, notes, connections, unseen } }: { plan: Plan }) => (
  <>
    {problems.map(({ object, message }) => <Notice tone="bad" title={object}>{message}</Notice>)}
    {notes.map((text) => <Notice tone="warn">{text}</Notice>)}
    <section class="panel stack" aria-label="Connections">
      <h2>Connections that were seen</h2>
      {unseen && <Notice tone="warn" title="Not checked">{unseen}</Notice>}
      {connections?.changed.length === 0 && <Notice tone="good">None would be cut or opened.</Notice>}
      {connections?.changed.map(({ name, cut, reason }) => (
        <p><span class={cut ? "badge bad" : "badge good"}>{cut ? "cut" : "opened"}</span> {name.replace("->", "→")} <small>{reason}</small></p>
      ))}
      {!!connections?.unchecked && <small>{connections.unchecked} more could not be checked.</small>}
      {connections?.warnings.map((text) => <small>Note: {text}.</small>)}
    </section>
    <section class="panel stack" aria-label="Changes">
      <h2>Objects</h2>
      {requested.map(({ action, object }) => <p><span class="badge">{action ?? "unchanged"}</span> <ObjectName name={object} link={action !== "create"} /></p>)}
      <h2>Rows in OVN <span class="muted">{totalRows}</span></h2>
      {rows[0]?.key && (
        <Table head={["Action", "Row"]}>{rows.map((row) => <tr><td>{row.action}</td><td>{row.table} <small>{row.key}</small></td></tr>)}</Table>
      )}
    </section>
  </>
);

/** It starts with the manifest of the object whose view has this `id`. */
export function WhatIf({ id }: { id?: string }) {
  const start = useAnswer<{ manifest: string }>(id && url("page", "views", { id })).data?.manifest;
  const form = useRef<HTMLFormElement>(null), text = useRef<HTMLTextAreaElement>(null), latest = useRef(0);
  const [answer, setAnswer] = useState<Answer<Plan>>();
  const submit = async (event: Event) => {
    event.preventDefault();
    setAnswer({});
    const number = ++latest.current, fields = Object.fromEntries(new FormData(form.current!)) as Record<string, string>;
    const result = await plan(fields).then((data) => ({ data }), (error: Error) => ({ error: error.message }));
    if (number === latest.current) setAnswer(result);
  };
  const take = async (event: Event, given?: FileList | null) => {
    const files = [...(given ?? [])];
    if (!files.length) return;
    event.preventDefault();
    if (files.some((file) => file.size > MAX_BYTES)) return setAnswer({ error: TOO_LARGE });
    text.current!.value = (await Promise.all(files.map(textOf))).join("\n---\n");
    form.current!.requestSubmit();
  };
  return (
    <>
      <Title title="What if?" note="See what a manifest would change. Nothing is applied." />
      <div class="halves" onDragOver={(event) => event.preventDefault()} onDrop={(event) => take(event, event.dataTransfer?.files)}>
        <form class="panel stack" ref={form} onSubmit={submit}>
          <label>Manifest<textarea ref={text} name="manifest" defaultValue={start ?? ""} rows={20} required spellcheck={false} placeholder="Drop a file here, or paste YAML" /></label>
          <label>Or choose files<input type="file" multiple onChange={(event) => take(event, event.currentTarget.files)} /></label>
          <div class="row">
            <label class="wide">Namespace, for objects that name none<input name="namespace" placeholder="default" /></label>
            <Select label="As with" name="delete" options={{ "": "kubectl apply", true: "kubectl delete" }} />
            <button class="primary">Preview</button>
          </div>
        </form>
        <div class="stack">{answer?.data ? <Planned plan={answer.data} /> : answer && <Pending answer={answer} doing="Planning" />}</div>
      </div>
    </>
  );
}
