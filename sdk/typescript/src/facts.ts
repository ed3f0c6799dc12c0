// Facts about models. Generated from internal/catalog/facts.tsv by make generate; do not edit.
// Each expression is searched in the provider, a tab and the model, in lower case. In a list, the first match applies.
// biome-ignore-all format: one fact in each line

export const ADDS_INPUT = /\t.*:online$|\tgroq\/compound/;
export const MAXIMUM_EXCLUDES_REASONING = /\t.*grok/;
export const MEDIA_BY_TOKENS = /\t.*gpt-/;
export const ONLY_MAX_TOKENS = /mistral.*\t|deepseek.*\t|together.*\t|ollama.*\t/;
export const ZERO_FILLS_CACHE = /\t.*claude/;
export const IMAGE_TOKENS: [RegExp, number][] = [[/\t.*4o-mini/, 50000]];
