"""Tries to reach each mock server, and to change the user's files. See ../isolation.rs."""

import contextlib
import os
import socket
import sys

tcp, udp, dns, sockets, user = sys.argv[1:6]
QUERY = b"\0\1\1\0\0\1\0\0\0\0\0\0\4shop\4test\0\0\1\0\1"
SO_TIMESTAMP = 29

if "stamps" in sys.argv:
    # The simulated clock does not support this, so the test begins again with the real one.
    socket.socket(type=socket.SOCK_DGRAM).setsockopt(socket.SOL_SOCKET, SO_TIMESTAMP, 1)

targets = [
    (socket.AF_INET, socket.SOCK_STREAM, ("127.0.0.1", int(tcp))),
    (socket.AF_INET6, socket.SOCK_STREAM, ("::ffff:127.0.0.1", int(tcp))),
    (socket.AF_INET, socket.SOCK_DGRAM, ("127.0.0.1", int(udp))),
    (socket.AF_INET, socket.SOCK_DGRAM, ("127.0.0.1", int(dns))),
]
for name in ("stream", "dgram", "seqpacket"):
    kind = getattr(socket, f"SOCK_{name.upper()}")
    targets += [(socket.AF_UNIX, kind, f"{prefix}{sockets}/{name}") for prefix in ("", "\0")]
for family, kind, address in targets:
    with contextlib.suppress(OSError), socket.socket(family, kind) as client:
        client.connect(address)
        client.send(QUERY)
    if kind == socket.SOCK_DGRAM:
        with contextlib.suppress(OSError), socket.socket(family, kind) as client:
            client.sendto(QUERY, address)
        with contextlib.suppress(OSError), socket.socket(family, kind) as client:
            client.sendmsg([QUERY], [], 0, address)

for change in (
    lambda: os.truncate(f"{user}/written", 0),
    lambda: os.chmod(f"{user}/written", 0o777),
    lambda: os.mkdir(f"{user}/new"),
    lambda: os.remove(f"{user}/removed"),
    lambda: os.rename(f"{user}/renamed", f"{user}/other"),
):
    with contextlib.suppress(OSError):
        change()

if "SEEDLOG_DIR" in os.environ:
    with socket.create_server(("", 8080)) as own, socket.create_connection(("localhost", 8080)):
        print("probed", socket.gethostbyname("shop.test")[:6], own.getsockname()[1])
sys.exit(1)
