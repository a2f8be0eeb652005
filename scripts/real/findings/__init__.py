"""The programs that findings-test.py records."""
