// The question before a change that takes or hides credit which customers have bought. Any form can make such a change, so the
// question follows the node's refusal instead of belonging to one of them.
import { html, store, useStore } from './dom.js';
import { Dialog, Notice } from './parts.js';

const pending = store(null); // {text, answer}

// The first and the last sentence of the refusal are for scripts.
const lossOf = (message) => message.replace(/^nothing was changed\. /, '').replace(/ If you intend the loss.*$/, '');

export const confirmLoss = (error) => new Promise((answer) => { pending.set({ text: lossOf(error.message), answer }); });

export function TakenCreditQuestion() {
  const question = useStore(pending);
  if (!question) return null;
  const answer = (confirmed) => {
    pending.set(null);
    question.answer(confirmed);
  };
  return html`<${Dialog} title="Take credit from customers?" close=${() => answer(false)} footer=${html`
      <button class="button" onClick=${() => answer(false)}>Keep their credit</button>
      <button class="button danger" onClick=${() => answer(true)}>Take the credit</button>`}>
    <${Notice} tone="warn">${question.text}<//><//>`;
}
