"""Facts about models. Generated from internal/catalog/facts.tsv by make generate; do not edit.

Each expression is searched in the provider, a tab and the model, in lower case. In a list, the first match applies.
"""

# fmt: off
# ruff: noqa: E501, RUF100
import re

ADDS_INPUT = re.compile(r"\t.*:online$|\tgroq\/compound")
MAXIMUM_EXCLUDES_REASONING = re.compile(r"\t.*grok")
MEDIA_BY_TOKENS = re.compile(r"\t.*gpt-")
ONLY_MAX_TOKENS = re.compile(r"mistral.*\t|deepseek.*\t|together.*\t|ollama.*\t")
ZERO_FILLS_CACHE = re.compile(r"\t.*claude")
IMAGE_TOKENS = [(re.compile(r"\t.*4o-mini"), 50000)]
