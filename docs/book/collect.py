"""Collects the pages of docs/SUMMARY.md, and all that they link to, as a source for mdBook.

Links in the manual are relative paths, so that they work in the repository. mdBook renders only
its chapters, so each other linked file or directory becomes a chapter below "Linked files".
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

SUMMARY = Path("docs/SUMMARY.md")
IMAGE_SUFFIXES = {".png", ".svg"}
# Code is matched too, so that text in it is not taken for a link.
CODE_OR_LINK = re.compile(
    r"^ *```.*?^ *```|`[^`\n]*`|\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)",
    re.MULTILINE | re.DOTALL,
)
TITLED_FENCE = re.compile(r'^(```\w+) title="(.+)"$', re.MULTILINE)

def resolve(directory: Path, link: str) -> Path:
    return Path(os.path.normpath(directory / link))

def linked_paths(text: str, directory: Path) -> list[Path]:
    links = [match["path"] for match in CODE_OR_LINK.finditer(text)]
    return [resolve(directory, link) for link in links if link]

def book_path(path: Path) -> Path:
    """Returns where a path of the repository is in the book."""
    if path.name == "README.md":
        return path.with_name("index.md")
    if path == SUMMARY:
        return path.with_name("contents.md")
    if path.suffix == ".md" or path.suffix in IMAGE_SUFFIXES:
        return path
    # Web servers often hide directories such as `.github`.
    return Path("files", f"{path}.md".lstrip("."))

def directory_page(directory: Path) -> str:
    listing = subprocess.check_output(["git", "ls-files"], cwd=directory, text=True)
    # The book includes the files of examples, but not whole crates.
    item = "- [`{0}`]({0})" if directory.is_relative_to("examples") else "- `{0}`"
    return "\n".join([f"# `{directory}/`\n", *map(item.format, listing.splitlines())])

def source_page(path: Path) -> str:
    code = path.read_text(encoding="utf-8").rstrip()
    return f"# `{path}`\n\n`````{path.suffix[1:] or 'text'}\n{code}\n`````\n"

def rewrite_links(text: str, directory: Path, book_directory: Path) -> str:
    def rewrite(match: re.Match[str]) -> str:
        if not match["path"]:
            return match[0]
        target = book_path(resolve(directory, match["path"]))
        return f"]({os.path.relpath(target, book_directory)}{match['anchor'] or ''})"

    return CODE_OR_LINK.sub(rewrite, text)

def add_page(path: Path, book: Path) -> list[Path]:
    """Writes the page for a path, and returns the paths that it links to."""
    destination = book / book_path(path)
    destination.parent.mkdir(parents=True, exist_ok=True)
    if path.suffix in IMAGE_SUFFIXES:
        shutil.copyfile(path, destination)
        return []
    if path.is_dir():
        directory = path
        text = directory_page(path)
    elif path.suffix == ".md":
        directory = path.parent
        text = TITLED_FENCE.sub(r"**`\2`**\n\n\1", path.read_text(encoding="utf-8"))
    else:
        destination.write_text(source_page(path), encoding="utf-8")
        return []
    destination.write_text(rewrite_links(text, directory, book_path(path).parent), encoding="utf-8")
    return linked_paths(text, directory)

def add_reachable_pages(chapters: set[Path], book: Path) -> set[Path]:
    """Returns the added paths. A link to a missing one stays, and the link check reports it."""
    added: set[Path] = set()
    waiting = list(chapters)
    while waiting:
        path = waiting.pop()
        is_in_repository = path.exists() and path.resolve().is_relative_to(Path.cwd())
        if is_in_repository and path not in added:
            added.add(path)
            waiting.extend(add_page(path, book))
    return added

def main(book: Path) -> None:
    summary = SUMMARY.read_text(encoding="utf-8")
    chapters = set(linked_paths(summary, SUMMARY.parent))
    unlisted = set(SUMMARY.parent.rglob("*.md")) - chapters - {SUMMARY}
    if unlisted:
        sys.exit(f"add these pages to {SUMMARY}: {', '.join(map(str, sorted(unlisted)))}")

    linked = sorted(add_reachable_pages(chapters, book) - chapters)
    pages = [path for path in linked if path.suffix not in IMAGE_SUFFIXES]
    items = [f"  - [{path}]({book_path(path)})\n" for path in pages]
    summary = rewrite_links(summary, SUMMARY.parent, Path())
    summary += "- [Linked files]()\n" + "".join(items)
    (book / "SUMMARY.md").write_text(summary, encoding="utf-8")

if __name__ == "__main__":
    main(Path(sys.argv[1]))
