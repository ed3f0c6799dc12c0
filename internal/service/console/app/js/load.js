// Loading of page data: refreshed while the page is visible, and discarded when the request changes.
import { store, useEffect, useRef, useState, useStore } from './dom.js';

const nothing = { data: null, error: null, loading: true, asOf: 0 };

// A scan reads all agents. The pause after it is this many times as long, so that it takes 2 % of a processor.
const pausePerScan = 50;

const changes = store(0);

// reloadAll makes each useLoad of the page ask again.
export const reloadAll = () => changes.set((n) => n + 1);

// useSamples returns the latest different values that it was called with, and their times. Nodes keep no such history.
export function useSamples(value, most) {
  const kept = useRef([]);
  if (value && kept.current.at(-1)?.value !== value) kept.current = [...kept.current, { at: Date.now(), value }].slice(-most);
  return kept.current;
}

// useLoad calls ask(signal) when deps change and, with every, periodically. It returns {data, error, loading, reload}; data
// with an error are outdated. If ask scans, and that delays the next call, asOf is the time of the data.
export function useLoad(ask, deps, { every = 0, scans = false } = {}) {
  const [result, set] = useState(nothing);
  const [turn, again] = useState(0);
  const asked = useRef(deps);
  const change = useStore(changes);
  useEffect(() => {
    const control = new AbortController();
    let timer;
    const changed = asked.current.some((d, i) => d !== deps[i]);
    asked.current = deps;
    if (changed) set(nothing);
    const round = async () => {
      if (document.hidden) {
        timer = setTimeout(round, Math.max(every, 1000));
        return;
      }
      const began = performance.now();
      const pause = () => Math.max(every, scans ? pausePerScan * (performance.now() - began) : 0);
      try {
        const data = await ask(control.signal);
        if (control.signal.aborted) return;
        set({ data, error: null, loading: false, asOf: pause() > every ? Date.now() : 0 });
      } catch (error) {
        if (control.signal.aborted) return;
        set((r) => ({ ...r, error, loading: false }));
      }
      if (every) timer = setTimeout(round, pause());
    };
    round();
    return () => { control.abort(); clearTimeout(timer); };
  }, [...deps, turn, change]);
  return { ...result, reload: () => again((n) => n + 1) };
}
