"""The shops that real agents record (README.md)."""
