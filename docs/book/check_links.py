"""Checks the links, images and anchors of a built book. Other sites are not contacted."""

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors and the local links of an HTML file."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: set[str] = set()
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = dict(attrs)
        if anchor := attributes.get("id"):
            self.anchors.add(anchor)
        link = attributes.get("href") or attributes.get("src")
        if tag in ("a", "img") and link and not urlsplit(link).scheme:
            self.links.add(link)


def resolves(link: str, source: Path, pages: dict[Path, Page]) -> bool:
    url = urlsplit(link)
    target = (source.parent / unquote(url.path)).resolve() if url.path else source
    if url.fragment:
        return target in pages and unquote(url.fragment) in pages[target].anchors
    return target.is_file()


def main(book: Path) -> None:
    pages = {path: Page(path) for path in sorted(book.rglob("*.html"))}
    if not pages:
        sys.exit(f"{book} has no pages; run scripts/build-book")
    broken = [
        f"{path.relative_to(book)}: broken link to {link}"
        for path, page in pages.items()
        for link in sorted(page.links)
        if not resolves(link, path, pages)
    ]
    if broken:
        sys.exit("\n".join(broken))
    print(f"checked {sum(len(page.links) for page in pages.values())} links on {len(pages)} pages")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
