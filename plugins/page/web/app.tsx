// The frame of the page. The fragment of its address says what is shown.
import { render } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Holders, Pools } from "./addresses";
import { type Item, type Query, href, url, useEvent } from "./api";
import { Flows } from "./flows";
import { Picker } from "./parts";
import { View } from "./view";
import { WhatIf } from "./whatif";
import { Why } from "./why";

const TABS = { "": "Map", "network": "Topology", "flows": "Flows", "why": "Why?", "what-if": "What if?", "addresses": "Addresses" };

function Content({ path, query }: { path: string; query: Query }) {
  if (path === "flows") return <Flows query={query} />;
  if (path === "why") return <Why query={query} />;
  if (path === "what-if") return <WhatIf id={query.id} />;
  if (path === "addresses") return <Pools />;
  if (path.startsWith("addresses/")) return <Holders id={path.replace("addresses/", "")} query={query} />;
  return <View id={path} query={query} />;
}

function App() {
  const [path = "", search] = useEvent(window, "hashchange", () => location.hash).slice(2).split("?");
  const word = path.split("/")[0]!, main = useRef<HTMLElement>(null), shown = useRef(path);
  const tab = word in TABS ? word : /^(namespace|workload|pod|service|networkpolicy)$/.test(word) ? "" : "network";
  useLayoutEffect(() => {
    if (shown.current === path) return;
    shown.current = path;
    main.current?.focus();
    scrollTo(0, 0);
  }, [path]);
  const open = (item: Item) => {
    location.hash = href(item.id);
    return "";
  };
  return (
    <>
      <header>
        <b class="brand"><img src="icon.svg" alt="" width="28" height="28" />ovnloom</b>
        <nav>{Object.entries(TABS).map(([id, title]) => <a href={href(id)} aria-current={id === tab ? "page" : undefined}>{title}</a>)}</nav>
        <Picker label="Search" hint="Search names and addresses ( / )" onPick={open} />
      </header>
      <main ref={main} tabindex={-1}>
        <Content key={path} path={path} query={Object.fromEntries(new URLSearchParams(search))} />
      </main>
    </>
  );
}

addEventListener("keydown", (event) => {
  if (event.key !== "/" || (event.target as Element).matches("input, textarea")) return;
  event.preventDefault();
  document.querySelector<HTMLElement>("header input")?.focus();
});
fetch(url("flows", "totals", { since: "0" })).catch(() => {}); // so that both servers look up the viewer's rights at once
render(<App />, document.body);
