// The two API groups behind `kubectl proxy`, and the addresses of the page's own views.
import { useEffect, useLayoutEffect, useState } from "preact/hooks";

export type Query = Record<string, string | undefined>;
export type Item = { id: string; kind: string; name: string; namespace?: string; note?: string; problem?: string };
export type Answer<T> = { data?: T; error?: string; off?: boolean };

const RETRY_MS = 3000;

export class ApiError extends Error {
  off = false; // the plugin is not enabled
}

function encoded(query: Query): string {
  const given = Object.entries(query).filter((entry): entry is [string, string] => !!entry[1]);
  return given.length ? `?${new URLSearchParams(given)}`.replaceAll("%2F", "/") : "";
}

export const href = (path: string, query: Query = {}) => `#/${path}${encoded(query)}`;
export const url = (plugin: "page" | "flows", resource: string, query: Query = {}) =>
  `/apis/${plugin}.ovnloom.io/v1/${resource}${encoded(query)}`;

export async function request(address: string, init?: RequestInit): Promise<Response> {
  const response = await fetch(address, init).catch(() => {
    throw new ApiError("No connection. Is kubectl ko page still running?");
  });
  if (response.ok) return response;
  const status = await response.json().catch(() => ({}));
  const error = new ApiError(status.message ?? `${address.split("/")[2]} does not answer (${response.status}).`);
  error.off = response.status === 404 ? !status.message || !!status.details : response.status === 403 && !!status.details;
  throw error;
}

async function* documents(response: Response): AsyncGenerator<string> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop()!;
    yield* lines.filter(Boolean);
  }
  if (rest) yield rest;
}

/** What `read` returns, now and after each `event`. */
export function useEvent<T>(target: EventTarget, event: string, read: () => T): T {
  const [value, setValue] = useState(read);
  useEffect(() => {
    const update = () => setValue(read());
    update();
    target.addEventListener(event, update);
    return () => target.removeEventListener(event, update);
  }, []);
  return value;
}

/** The answer at `address`. A `live` one follows changes while the tab is visible. */
export function useAnswer<T>(address: string | undefined, live = false): Answer<T> {
  const [state, setState] = useState<Answer<T> & { address?: string }>({});
  const paused = useEvent(document, "visibilitychange", () => document.hidden) && live;
  useLayoutEffect(() => { // the request does not wait for the next paint
    if (!address || paused) return;
    const abort = new AbortController();
    const read = async () => {
      try {
        const response = await request(live ? `${address}${address.includes("?") ? "&" : "?"}watch=true` : address, { signal: abort.signal });
        for await (const text of documents(response)) setState({ address, data: JSON.parse(text) });
      } catch (error) {
        if (abort.signal.aborted) return;
        const off = error instanceof ApiError && error.off;
        setState({ address, off, error: (error as Error).message });
        if (off) return;
      }
      if (live) setTimeout(read, RETRY_MS);
    };
    read();
    return () => abort.abort();
  }, [address, paused]);
  return state.address === address ? state : {};
}
