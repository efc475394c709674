// Small pieces that several views use.
import type { ComponentChildren } from "preact";
import { useEffect, useId, useState } from "preact/hooks";
import { type Answer, type Item, type Query, href, url, useAnswer } from "./api";

export type Tone = "good" | "bad" | "warn" | "audit" | "";

const GATEWAY = "M8 12h15l-3-3m4 11H9l3 3";
const ICONS: Record<string, string> = {
  Namespace: "M8 10h6l2 3h8v10H8z",
  Workload: "M16 8l8 4-8 4-8-4zM8 16l8 4 8-4M8 20l8 4 8-4",
  Pod: "M16 8l7 4v8l-7 4-7-4v-8zM9 12l7 4 7-4M16 16v8",
  Service: "M8 16h16M13 16l6-6h5M13 16l6 6h5",
  NetworkPolicy: "M16 8l7 3v5c0 4-3 7-7 8-4-1-7-4-7-8v-5z",
  Node: "M8 9h16v6H8zM8 18h16v6H8zM11 12h1M11 21h1",
  Address: "M16 8a8 8 0 100 16 8 8 0 000-16c-5 4-5 12 0 16 5-4 5-12 0-16M8 16h16",
  Vpc: "M11 22a4 4 0 010-8 5.2 5.2 0 0110 0 4 4 0 010 8z",
  Subnet: "M13 8h6v5h-6zM16 13v10M9 23v-5h14v5",
};

export const fullName = (item: { namespace?: string; name?: string }) => [item.namespace, item.name].filter(Boolean).join("/");

export const Icon = ({ kind, x, y, size = 32 }: { kind: string; x?: number; y?: number; size?: number }) => (
  <svg class="icon" x={x} y={y} width={size} height={size} viewBox="0 0 32 32" aria-hidden="true">
    <rect width="32" height="32" rx="8" />
    <path d={ICONS[kind] ?? GATEWAY} />
  </svg>
);

export function Title({ title, note }: { title: string; note?: ComponentChildren }) {
  useEffect(() => void (document.title = `${title} · ovnloom`), [title]);
  return (
    <div class="wide">
      <h1>{title}</h1>
      <p class="muted">{note}</p>
    </div>
  );
}

export const Notice = ({ tone = "", title, children }: { tone?: Tone; title?: string; children?: ComponentChildren }) => (
  <p class={`notice ${tone}`} role="status">
    {title && <strong>{title}</strong>}
    {children}
  </p>
);

/** What stands in place of an answer that has not come. */
export const Pending = ({ answer, doing = "Loading" }: { answer: Answer<unknown>; doing?: string }) =>
  answer.data ? null : <Notice tone={answer.error ? "bad" : ""}>{answer.error ?? `${doing}…`}</Notice>;

export const Table = ({ head, children }: { head: string[]; children: ComponentChildren }) => (
  <div class="scrolls" tabindex={0}>
    <table>
      <thead>
        <tr>{head.map((title) => <th>{title}</th>)}</tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  </div>
);

export const Link = ({ id, children }: { id?: string; children: ComponentChildren }) =>
  id ? <a href={href(id)}>{children}</a> : <>{children}</>;

export const Facts = ({ facts }: { facts: [label: string, text: string, id?: string][] }) => (
  <dl>{facts.map(([label, text, id]) => text && [<dt>{label}</dt>, <dd><Link id={id}>{text}</Link></dd>])}</dl>
);

/** Its fields become the query of the view at `path`. */
export function Form({ path, onSubmit, children }: { path: string; onSubmit?: () => void; children: ComponentChildren }) {
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const address = href(path, Object.fromEntries(new FormData(event.target as HTMLFormElement)) as Query);
    if (address === location.hash) onSubmit?.();
    location.hash = address;
  };
  return <form class="row" onSubmit={submit}>{children}</form>;
}

export function Select({ label, name, value, options }: { label: string; name: string; value?: string; options: Record<string, string> }) {
  const [chosen, choose] = useState(value ?? Object.keys(options)[0]);
  return (
    <label>
      {label}
      <select name={name} value={chosen} onInput={(event) => choose(event.currentTarget.value)}>
        {Object.entries(options).map(([option, text]) => <option value={option}>{text}</option>)}
      </select>
    </label>
  );
}

type PickerProps = { label: string; hint: string; name?: string; value?: string; kinds?: string[]; onPick: (item: Item) => string };

/** A field that suggests objects. `onPick` returns its new text. With a `name` it is part of a form. */
export function Picker({ label, hint, name, value = "", kinds, onPick }: PickerProps) {
  const id = useId();
  const [text, setText] = useState(value);
  const [open, setOpen] = useState(false);
  const [active, setActive] = useState(-1);
  const answer = useAnswer<Item[]>(open && text ? url("page", "searches", { text }) : undefined);
  const found = answer.data?.filter((item) => !kinds || kinds.includes(item.kind)) ?? [];
  const shown = found.length > 0 || (!name && !!answer.data);
  const pick = (item: Item) => {
    setOpen(false);
    setText(onPick(item));
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    const chosen = event.key === "Enter" && found[active];
    if (step || chosen) event.preventDefault();
    if (step) setActive(Math.max(0, Math.min(found.length - 1, active + step)));
    else if (chosen) pick(chosen);
    else if (event.key === "Escape" || (event.key === "Enter" && name)) setOpen(false);
  };
  const onInput = (event: { currentTarget: HTMLInputElement }) => {
    setText(event.currentTarget.value);
    setOpen(true);
    setActive(name ? -1 : 0);
  };
  return (
    <div class="picker wide">
      <label>
        {name && label}
        <input
          {...{ name, onKeyDown, onInput }}
          type="text" role="combobox" value={text} placeholder={hint} required={!!name} autocomplete="off" spellcheck={false}
          aria-label={label} aria-expanded={shown} aria-controls={id} aria-activedescendant={found[active] && `${id}-${active}`}
          onBlur={() => setOpen(false)}
        />
      </label>
      <ul id={id} role="listbox" aria-label="Suggestions" hidden={!shown} onMouseDown={(event) => event.preventDefault()}>
        {found.map((item, index) => (
          <li id={`${id}-${index}`} role="option" aria-selected={index === active} onClick={() => pick(item)}>
            {fullName(item)} <small>{[item.kind, item.note].filter(Boolean).join(" · ")}</small>
          </li>
        ))}
        {!found.length && <li role="option" aria-disabled="true">Nothing found</li>}
      </ul>
    </div>
  );
}
