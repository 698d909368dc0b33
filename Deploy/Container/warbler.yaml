# The configuration in the image. WARBLER_SECTION__KEY variables override and extend it.
# The node listens only on loopback until you configure TLS or a reverse proxy in `listen`.
data:
  # The root of a volume can contain other files, such as lost+found.
  directory: /var/lib/warbler/data
keys:
  path: /etc/warbler/secrets/root.key
admin:
  socket_path: /run/warbler/admin.sock
