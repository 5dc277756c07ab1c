"""What commands print: JSON documents, Markdown and plans."""
