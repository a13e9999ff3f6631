// Tries to reach each mock server, and to change the user's files. See ../isolation.rs.

const dgram = require("node:dgram");
const dns = require("node:dns/promises");
const { once } = require("node:events");
const fs = require("node:fs/promises");
const net = require("node:net");

const [tcp, udp, dnsPort, sockets, user] = process.argv.slice(2);

async function send(...address) {
  const client = net.connect(...address);
  await once(client, "connect");
  await new Promise((resolve) => client.on("error", resolve).end("probe", resolve));
}

async function main() {
  const resolver = new dns.Resolver({ timeout: 100, tries: 1 });
  resolver.setServers([`127.0.0.1:${dnsPort}`]);
  await Promise.allSettled([
    send(Number(tcp), "127.0.0.1"),
    send(`${sockets}/stream`),
    send(`\0${sockets}/stream`),
    new Promise((sent) => dgram.createSocket("udp4").send("probe", Number(udp), "127.0.0.1", sent)),
    resolver.resolve4("shop.test"),
    fs.writeFile(`${user}/written`, ""),
    fs.chmod(`${user}/written`, 0o777),
    fs.mkdir(`${user}/new`),
    fs.unlink(`${user}/removed`),
    fs.rename(`${user}/renamed`, `${user}/other`),
  ]);
  if (process.env.SEEDLOG_DIR) {
    const own = net.createServer().listen(8080);
    await send(8080, "localhost");
    const [address] = await dns.resolve4("shop.test");
    console.log("probed", address.slice(0, 6), String(own.address().port));
  }
  process.exit(1);
}

main();
