"""Shows one of the views."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping

from textual.widgets import ContentSwitcher

from tui.views.base import AnyView, Tab
from tui.views.board import BoardView
from widgets.bars.tabs import Label
from widgets.base.marks import Tone


class ViewSwitcher(ContentSwitcher):
    BLANK = True  # the current view covers it, so Textual need not render it with every update

    def __init__(self, views: Mapping[str, AnyView]) -> None:
        super().__init__(views[BoardView.NAME], initial=BoardView.NAME)
        self._views = views
        self._pages = {tab: [view for view in views.values() if tab is view.TAB] for tab in Tab}
        self._mounting = asyncio.Lock()

    async def mount_view(self, name: str) -> None:
        """Textual styles everything that is mounted with every dialog, so views are mounted when
        they are first opened."""
        async with self._mounting:
            if not self._views[name].is_attached:
                await self.add_content(self._views[name])

    @property
    def current_name(self) -> str:
        return self.current or BoardView.NAME

    @property
    def view(self) -> AnyView:
        return self._views[self.current_name]

    def neighbour(self, step: int) -> AnyView:
        """The next page of the current tab (1), or the one before (−1)."""
        pages = self._pages[self.view.TAB]
        return pages[(pages.index(self.view) + step) % len(pages)]

    def tabs(self) -> Iterator[Label]:
        """Each has the count of the first of its pages that has one. What later pages warn of is
        not wrong now, so it is not counted."""
        for tab, pages in self._pages.items():
            count = next(filter(None, (page.count() for page in pages)), None)
            if count is not None and count.tone is Tone.WARN and pages[0].count() is None:
                count = None
            yield Label(pages[0].NAME, tab.title, tab is self.view.TAB, count, tab.value)

    def pages(self) -> Iterator[Label]:
        """Those of the current tab, if it has several."""
        pages = self._pages[self.view.TAB]
        for page in pages if len(pages) > 1 else ():
            yield Label(page.NAME, page.TITLE, page is self.view, page.count())
