// SPDX-License-Identifier: Apache-2.0
/**
 * An endpoint for the return path tests. It echoes TCP on port 80. On the addresses in its arguments, it answers a UDP
 * datagram "N" with N bytes.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'

const NO_PMTU_DISCOVERY = '/proc/sys/net/ipv4/ip_no_pmtu_disc'

// Like a DNS server, a UDP socket sends without Don't Fragment. A socket reads this sysctl when it is created.
writeFileSync(NO_PMTU_DISCOVERY, '1')
const sockets = process.argv
  .slice(2)
  .map((address) => createSocket(address.includes(':') ? 'udp6' : 'udp4').bind(80, address))
await Promise.all(sockets.map((udp) => once(udp, 'listening')))
writeFileSync(NO_PMTU_DISCOVERY, '0')
for (const udp of sockets) {
  udp.on('message', (size, from) =>
    udp.send(Buffer.alloc(Number(String(size))), from.port, from.address, (error) => assert.ifError(error)),
  )
}
await once(createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(80), 'listening')
process.stdout.write('ready\n')
