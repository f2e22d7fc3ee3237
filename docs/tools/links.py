"""An mdBook preprocessor that adapts links, so that the same pages work on GitHub and in the book.

The book contains only docs/. A link to any other file in the repository becomes that file's path.
"""

import json
import posixpath
import re
import sys

RELATIVE_LINK = re.compile(r"\[([^\[\]]+)\]\((?!https?:)([^)#\s]+)(#[^)]*)?\)")


def adapt(link, page):
    label, target, fragment = link.groups("")
    path = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page), target))
    if path.startswith("docs/"):
        # mdBook renames these two pages, but not the links to them.
        target = target.replace("README.md", "index.md").replace("SUMMARY.md", "toc.html")
        return f"[{label}]({target}{fragment})"

    path = path.removesuffix("/README.md")
    if path.removesuffix(".json").endswith(label.strip("`/")):
        return f"`{path}`"
    return f"{label} (`{path}`)"


def adapt_chapters(items):
    for item in items:
        if "Chapter" in item:
            chapter = item["Chapter"]
            chapter["content"] = RELATIVE_LINK.sub(
                lambda link, path=chapter["path"]: adapt(link, path), chapter["content"])
            adapt_chapters(chapter["sub_items"])


# mdBook first asks whether a renderer is supported, and takes a successful exit as a yes.
if sys.argv[1:2] != ["supports"]:
    _, book = json.load(sys.stdin)
    adapt_chapters(book["items"])
    json.dump(book, sys.stdout)
