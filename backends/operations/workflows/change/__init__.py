"""Operations of a few commands, such as stop, cleanup or maintenance."""
