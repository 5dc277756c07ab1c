"""Write the generated pages."""

from support.reference.pages import FOLDER, PAGES, render_page

FOLDER.mkdir(exist_ok=True)
for name in PAGES:
    (FOLDER / name).write_text(render_page(name))
