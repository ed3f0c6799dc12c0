// The only module that imports the rendering libraries.
import { h, render } from '../vendor/preact.js';
import { useState, useEffect, useLayoutEffect, useRef, useMemo, useReducer } from '../vendor/hooks.js';
import htm from '../vendor/htm.js';

/** @type {(strings: TemplateStringsArray, ...values: unknown[]) => unknown} */
export const html = htm.bind(h);
export { render, useState, useEffect, useLayoutEffect, useRef, useMemo, useReducer };

// A store is a value with listeners.
export function store(value) {
  const listeners = new Set();
  return {
    get: () => value,
    set(next) {
      value = typeof next === 'function' ? next(value) : next;
      for (const f of [...listeners]) f(value);
    },
    listen(f) {
      listeners.add(f);
      return () => listeners.delete(f);
    },
  };
}

// useStore renders the component again when the store changes.
export function useStore(s) {
  const [, again] = useReducer((n) => n + 1, 0);
  const drawn = s.get();
  useEffect(() => {
    if (s.get() !== drawn) again(); // it changed after rendering
    return s.listen(() => again());
  }, [s]);
  return drawn;
}
