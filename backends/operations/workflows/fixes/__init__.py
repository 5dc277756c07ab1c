"""Apply the doctor's fixes."""
