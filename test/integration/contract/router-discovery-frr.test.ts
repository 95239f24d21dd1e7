// SPDX-License-Identifier: Apache-2.0
/**
 * Tests unnumbered peering with FRR over a link that has only link-local addresses. It needs root, because the FRR
 * daemons switch to their own user.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { BgpStream } from '../../../src/net/bgp-sockets.ts'
import { createBgpSocketFactory } from '../../../src/os/bgp-sockets.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { FRR_DAEMON_DIRECTORY } from '../../framework/routers/frr.ts'
import {
  createRouterDiscoveryFixture,
  createVethPair,
  PeerNamespace,
  type RouterDiscoveryFixture,
  waitForLinkLocal,
} from './router-discovery-fixture.ts'
import { failOnError, StreamRecorder } from './sockets-fixture.ts'

const TIMEOUT_MS = 30_000
const BGP_PORT = 179
const FRR_CONFIG = `hostname far
router bgp 64999
 bgp router-id 192.0.2.1
 no bgp ebgp-requires-policy
 neighbor far interface remote-as external
 neighbor far timers connect 2
`

let near: RouterDiscoveryFixture
let other: PeerNamespace
const directory = mkdtempSync(join(tmpdir(), 'metallb-routers-'))
process.on('exit', () => rmSync(directory, { recursive: true }))
const runVtysh = (command: string): string =>
  execFileSync('vtysh', ['--vty_socket', directory, '--config_dir', directory, '-d', 'bgpd', '-c', command], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'ignore'],
  })

/** Returns whether the received data starts with a BGP OPEN: a 16-byte marker of ones, the length and type 1. */
function hasOpen({ text }: StreamRecorder): boolean {
  return text.startsWith('\u00ff'.repeat(16)) && text.charCodeAt(18) === 1
}

/** Returns the neighbor address that bgpd has learned, or an empty string while bgpd is not responding. */
function readFrrNeighborAddress(): string {
  try {
    const { far } = JSON.parse(runVtysh('show bgp neighbors far json'))
    return far?.bgpNeighborAddr ?? ''
  } catch {
    return ''
  }
}

function startFrr(): void {
  for (const file of ['zebra.conf', 'vtysh.conf']) writeFileSync(join(directory, file), '')
  writeFileSync(join(directory, 'bgpd.conf'), FRR_CONFIG)
  execFileSync('chown', ['-R', 'frr:frr', directory])
  const commonArgs = ['--vty_socket', directory, '-z', join(directory, 'zserv.api'), '-P', '0']
  for (const name of ['zebra', 'bgpd']) {
    const daemonArgs = ['-f', join(directory, `${name}.conf`), '-i', join(directory, `${name}.pid`)]
    other.start(join(FRR_DAEMON_DIRECTORY, name), ...commonArgs, ...daemonArgs)
  }
}

before(async () => {
  other = await PeerNamespace.create()
  createVethPair()
  other.moveInterface('far')
  other.run('sysctl', '-qw', 'net.ipv6.conf.far.accept_dad=0')
  for (const name of ['lo', 'far']) other.run('ip', 'link', 'set', name, 'up')
  near = createRouterDiscoveryFixture({ isSpeaker: true })
  await waitForLinkLocal(near)
  startFrr()
})

after(async () => {
  near.close()
  await other.close()
})

test('router discovery finds FRR, and FRR learns this node from a lifetime-0 router advertisement and connects', async () => {
  const accepted: BgpStream[] = []
  near.routers.watch(['near'])
  await waitUntil(() => near.neighborChanges.length > 0, 'FRR to be discovered', TIMEOUT_MS)
  const [link] = JSON.parse(other.run('ip', '-json', '-6', 'address', 'show', 'dev', 'far', 'scope', 'link'))
  const frrAddress = link.addr_info[0].local
  assert.deepEqual(near.neighborChanges, [frrAddress])
  await waitUntil(() => readFrrNeighborAddress() === near.linkLocal(), 'FRR to learn the local address', TIMEOUT_MS)

  const listener = await createBgpSocketFactory().listen({
    local: { address: '::', port: BGP_PORT },
    peers: new Map([[`${frrAddress}%near`, { minTtl: 1 }]]),
    onStream: (stream) => accepted.push(stream),
    onError: failOnError,
  })
  await waitUntil(() => accepted.length > 0, 'FRR to connect', TIMEOUT_MS)
  const [inbound] = accepted
  assert.ok(inbound)
  assert.deepEqual(
    [inbound.remote.address, inbound.local],
    [`${frrAddress}%near`, { address: `${near.linkLocal()}%near`, port: BGP_PORT }],
  )

  const recorder = new StreamRecorder(inbound)
  await waitUntil(() => hasOpen(recorder), 'an OPEN', TIMEOUT_MS)

  listener.close()
  inbound.destroy()
})

test('FRR accepts a BGP connection from the local link-local address', async () => {
  const to = { address: `${near.routers.listRouters('near')[0]}%near`, port: BGP_PORT }
  const stream = await createBgpSocketFactory().dial({ to, timeoutMs: TIMEOUT_MS })
  assert.equal(stream.local?.address, `${near.linkLocal()}%near`)
  const recorder = new StreamRecorder(stream)
  await waitUntil(() => hasOpen(recorder), 'an OPEN', TIMEOUT_MS)
  stream.destroy()
})

test('router discovery drops FRR when the link goes down and finds it again when the link is up', async () => {
  other.run('ip', 'link', 'set', 'far', 'down')
  await waitUntil(() => near.routers.listRouters('near').length === 0, 'the neighbor to disappear', TIMEOUT_MS)
  other.run('ip', 'link', 'set', 'far', 'up')
  await waitUntil(() => near.routers.listRouters('near').length > 0, 'the neighbor to reappear', TIMEOUT_MS)
  assert.deepEqual(near.errors, [])
})
