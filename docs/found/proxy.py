"""A loopback proxy in front of every listener of a cluster. It drops or delays selected traffic.

A connection is identified by the client id in its first request, such as `broker-2-fetcher-0`,
`raft-client-1`, or an application's `client.id`.
"""
import asyncio
import struct
import threading


class Rule:
    """A fault on the connections to one node whose client id starts with a given prefix."""

    def __init__(self, word):
        self.word = word
        self.over = asyncio.Event()


class Proxy:
    """`ports` maps each proxy port to its node and target port."""

    def __init__(self, ports):
        self.rules = {}
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        for port, (node, target) in ports.items():
            self.wait(self.listen(port, node, target))

    def wait(self, work):
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(10)

    async def listen(self, port, node, target):
        async def connected(reader, writer):
            await self.serve(node, target, reader, writer)

        await asyncio.start_server(connected, "127.0.0.1", port)

    def cut(self, node, prefix):
        """Drops all traffic in both directions."""
        self.wait(self.rule(node, prefix, "cut"))

    def hold(self, node, prefix):
        """Forwards requests but holds responses. They are lost if the node disconnects."""
        self.wait(self.rule(node, prefix, "hold"))

    def free(self, node, prefix):
        """Removes a rule. Delivers held responses, closes cut connections, and allows new ones."""
        self.wait(self.rule(node, prefix, None))

    async def rule(self, node, prefix, word):
        if word is not None:
            self.rules[node, prefix] = Rule(word)
        else:
            self.rules.pop((node, prefix)).over.set()

    def find_rule(self, node, client_id):
        for (rule_node, prefix), rule in self.rules.items():
            if rule_node == node and client_id.startswith(prefix):
                return rule
        return None

    async def serve(self, node, target, reader, writer):
        out = None
        try:
            size = await reader.readexactly(4)
            first = await reader.readexactly(struct.unpack(">i", size)[0])
            length = max(0, struct.unpack(">h", first[8:10])[0])
            client_id = first[10 : 10 + length].decode()
            rule = self.find_rule(node, client_id)
            if rule is not None and rule.word == "cut":
                await rule.over.wait()
                return
            responses, out = await asyncio.open_connection("127.0.0.1", target)
            out.write(size + first)
            pumps = [
                self.pump(node, client_id, reader, out, False),
                self.pump(node, client_id, responses, writer, True),
            ]
            tasks = [asyncio.create_task(pump) for pump in pumps]
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        except (OSError, asyncio.IncompleteReadError):
            pass  # One side disconnected, so close the other.
        finally:
            writer.close()
            if out is not None:
                out.close()

    async def pump(self, node, client_id, reader, writer, is_response):
        held = None
        while True:
            read = asyncio.ensure_future(reader.read(65536))
            if held is not None:
                # Keep reading while responses are held, to detect a closed connection.
                over = asyncio.ensure_future(held[0].over.wait())
                await asyncio.wait([read, over], return_when=asyncio.FIRST_COMPLETED)
                if over.done():
                    writer.write(held[1])
                    held = None
                else:
                    over.cancel()
            data = await read
            if not data:
                return
            rule = self.find_rule(node, client_id)
            if rule is not None and rule.word == "cut":
                await rule.over.wait()
                return
            if rule is not None and is_response:
                held = (rule, (held[1] if held else b"") + data)
                continue
            writer.write(data)
            await writer.drain()
