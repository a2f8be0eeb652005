# Settings of Flamelake, read at start: systemctl restart flamelake. All keys: flamelake --help-all. Check a change: flamelake --config.file=FILE --config.check
server:
  # Only programs on this machine reach the server. To open it to others, write "::", after you have read docs/security.md of the manual.
  http-listen-address: 127.0.0.1
