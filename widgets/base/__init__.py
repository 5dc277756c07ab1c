"""What all widgets share: text, marks, styles and tables."""
