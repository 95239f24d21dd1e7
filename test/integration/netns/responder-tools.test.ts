// SPDX-License-Identifier: Apache-2.0
/** Tests the responder against ndisc6, arping and tshark. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { buildGratuitousArp, encodeArpFrame as encodeArp } from '../../../src/l2/arp.ts'
import { readInterfaceMac } from '../../framework/netns/network-namespace.ts'
import { KernelClient } from './kernel-client.ts'
import { cleanUps, startResponder, startTap } from './responder-fixture.ts'
import { buildSolicitation, CLIENT, createIpv6Link, HOST_MAC, VIP } from './responder-ndp-fixture.ts'

test('ndisc6 and arping resolve the addresses of the Layer 2 responder', async () => {
  const client = await KernelClient.create()
  createIpv6Link('near', 'far')
  const mac = readInterfaceMac('near')
  client.adoptInterface('far', CLIENT, '198.51.100.9/24')
  await startResponder([VIP])
  await startResponder(['198.51.100.1'])
  assert.equal(client.run('ndisc6', '-q', '-1', '-n', VIP, 'far').trim().toLowerCase(), mac)
  assert.match(client.run('arping', '-c', '1', '-I', 'far', '198.51.100.1'), new RegExp(mac, 'i'))
})

const isResponderFrame = (frame: Uint8Array) => frame[12] === 0x08 || frame[54] === 136

test('tshark finds no problem in any frame that the responder sends', async () => {
  createIpv6Link('near', 'far')
  const tap = await startTap('far')
  await startResponder([VIP])
  await startResponder(['198.51.100.1'])

  tap.send(buildSolicitation())
  tap.send(buildSolicitation({ sourceIp: '::', linkLayer: null }))
  tap.send(buildSolicitation({ destination: readInterfaceMac('near'), destinationIp: VIP, linkLayer: null }))
  const request = buildGratuitousArp('request', 0xc633_6401, HOST_MAC)
  for (const senderIp of [0xc633_6409, 0]) tap.send(encodeArp({ ...request, senderIp }))
  const first = await tap.drainWhen((seen) => seen.filter(isResponderFrame).length >= 8, '8 frames')
  const frames = [...first, ...(await tap.drainWhenIdle(300))].filter(isResponderFrame)

  const directory = mkdtempSync(join(tmpdir(), 'wire-ndp-'))
  cleanUps.push(() => rmSync(directory, { recursive: true }))
  const file = join(directory, 'frames.pcap')
  writeFileSync(file, encodePcap(frames))
  const fields = ['_ws.malformed', '_ws.expert.message', 'icmpv6.checksum.status', '_ws.col.Info']
  const args = ['-r', file, '-o', 'ip.check_checksum:TRUE', '-T', 'fields', ...fields.flatMap((field) => ['-e', field])]
  const lines = execFileSync('tshark', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).split('\n')
  const rows = lines.filter((line) => line !== '').map((line) => line.split('\t'))

  assert.equal(rows.length, frames.length)
  for (const [malformed, expert, checksum, info = ''] of rows) {
    assert.deepEqual([malformed, expert], ['', ''], info)
    assert.ok(checksum === '' || checksum === '1', `${info}: checksum ${checksum}`)
    assert.match(info, /^Neighbor Advertisement 2001:db8::1 \((?:sol, ovr|ovr)\)|198\.51\.100\.1/)
  }
})

/** Encodes Ethernet frames as a capture file in libpcap 2.4 format. */
function encodePcap(frames: readonly Uint8Array[]): Uint8Array {
  const header = Buffer.alloc(24)
  header.writeUInt32LE(0xa1b2_c3d4, 0)
  header.writeUInt16LE(2, 4)
  header.writeUInt16LE(4, 6)
  header.writeUInt32LE(65_535, 16)
  header.writeUInt32LE(1, 20)
  const records = frames.flatMap((frame) => {
    const record = Buffer.alloc(16)
    record.writeUInt32LE(frame.length, 8)
    record.writeUInt32LE(frame.length, 12)
    return [record, frame]
  })
  return Buffer.concat([header, ...records])
}
