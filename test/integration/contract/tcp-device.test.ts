// SPDX-License-Identifier: Apache-2.0
/**
 * Tests binding to a device with two networks that use the same addresses, as with VRFs. The test kernels lack VRF
 * support, but a socket treats a VRF device like any other device.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { BgpListenSocket } from '../../../src/net/bgp-sockets.ts'
import { createBgpSocketFactory } from '../../../src/os/bgp-sockets.ts'
import { runIp } from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { collectStdoutLines, PeerNamespace } from './router-discovery-fixture.ts'
import { failOnError, StreamRecorder } from './sockets-fixture.ts'

const TIMEOUT_MS = 20_000
const LOCAL_IP = '192.0.2.1'
const PEER_IP = '192.0.2.2'
const BGP_PORT = 179
const DEVICES = ['red', 'blue'] as const

const sockets = createBgpSocketFactory()
const namespaces: PeerNamespace[] = []
const children = new Map<string, ChildProcess>()

before(async () => {
  for (const name of DEVICES) {
    const other = await PeerNamespace.create()
    namespaces.push(other)
    runIp('link', 'add', name, 'type', 'veth', 'peer', 'name', `${name}-far`)
    runIp('address', 'add', `${LOCAL_IP}/24`, 'dev', name)
    runIp('link', 'set', name, 'up')
    other.moveInterface(`${name}-far`)
    other.run('ip', 'address', 'add', `${PEER_IP}/24`, 'dev', `${name}-far`)
    other.run('ip', 'link', 'set', `${name}-far`, 'up')
    const child = other.start(
      process.execPath,
      join(import.meta.dirname, 'tcp-device-peer-process.ts'),
      name,
      PEER_IP,
      LOCAL_IP,
    )
    children.set(name, child)
    const lines = collectStdoutLines(child)
    await waitUntil(() => lines.includes('ready'), `${name} to listen`, TIMEOUT_MS)
  }
})

after(async () => {
  for (const other of namespaces) await other.close()
})

for (const device of DEVICES) {
  test(`an outgoing TCP connection that is bound to the network device ${device} reaches the peer on that device`, async () => {
    const stream = await sockets.dial({
      to: { address: PEER_IP, port: BGP_PORT },
      from: LOCAL_IP,
      device,
      timeoutMs: TIMEOUT_MS,
    })
    const received = new StreamRecorder(stream)
    await waitUntil(() => received.text.length > 0, "the peer's name", TIMEOUT_MS)
    assert.equal(received.text, device)
    stream.destroy()
  })
}

test('two listeners on the same address and port each accept only the peer on their device', async () => {
  const received: [string, StreamRecorder][] = []
  const listeners: BgpListenSocket[] = []
  for (const device of DEVICES) {
    listeners.push(
      await sockets.listen({
        local: { address: '::', port: BGP_PORT },
        device,
        peers: new Map([[PEER_IP, {}]]),
        onStream: (stream) => received.push([device, new StreamRecorder(stream)]),
        onError: failOnError,
      }),
    )
  }
  for (const name of DEVICES) children.get(name)?.stdin?.write(`${BGP_PORT}\n`)
  await waitUntil(() => received.length === 2 && received.every(([, { text }]) => text !== ''), 'both', TIMEOUT_MS)
  for (const [device, { text }] of received) assert.equal(text, device)
  for (const [, { stream }] of received) stream.destroy()
  for (const listener of listeners) listener.close()
})
