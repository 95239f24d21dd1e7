// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FOUR_OCTET_AS_OPTIONS, frameBgpMessage } from '../../../test/framework/builders/bgp/bgp-vectors.ts'
import { decodeHex, encodeHex } from '../../net/mac-and-hex.ts'
import { decodeBgpMessage, encodeBgpMessage } from './codec.ts'
import type { BgpCapability, OpenMessage } from './message-types.ts'

/** Fixed OPEN fields: version 4, AS 64502, hold time 90 s and identifier 10.9.0.2. */
const FIXED = '04 fbf6 005a 0a090002'
const AS4 = '41 04 0000fbf6'

/** Builds an OPEN body in hex with one optional parameter of the given type, in the standard format. */
function buildOpenBody(value: string, type = 2): string {
  const length = decodeHex(value).length
  return `${FIXED} ${encodeHex(Uint8Array.of(length + 2, type, length))} ${value}`
}

function decodeCapabilities(body: string): readonly BgpCapability[] | string {
  const result = decodeBgpMessage(frameBgpMessage(1, body), FOUR_OCTET_AS_OPTIONS)
  if ('malformed' in result) return `${result.malformed.code}/${result.malformed.subcode}`
  assert(result.type === 'open')
  return result.capabilities
}

/** Invalid OPENs from hostile peers, each with the expected error code and subcode. */
const REJECTED_CASES: Readonly<{ name: string; body: string; expected: string }>[] = [
  { name: 'version 3', body: '03 fbf6 005a 0a090002 00', expected: '2/1' },
  { name: 'version 5', body: '05 fbf6 005a 0a090002 00', expected: '2/1' },
  { name: 'version 3 and other errors', body: '03 0000 0001 00000000 07', expected: '2/1' },
  { name: 'AS number 0', body: '04 0000 005a 0a090002 00', expected: '2/2' },
  { name: 'AS number 0 in the 4-octet capability', body: buildOpenBody('41 04 00000000'), expected: '2/2' },
  { name: 'hold time 1', body: '04 fbf6 0001 0a090002 00', expected: '2/6' },
  { name: 'hold time 2', body: '04 fbf6 0002 0a090002 00', expected: '2/6' },
  { name: 'BGP identifier 0', body: '04 fbf6 005a 00000000 00', expected: '2/3' },
  { name: 'a trailing byte after empty parameters', body: `${FIXED} 00 00`, expected: '2/0' },
  { name: 'a trailing byte after a parameter', body: `${buildOpenBody(AS4)} 00`, expected: '2/0' },
  { name: 'parameters longer than the message', body: `${FIXED} 09 02 06 ${AS4}`, expected: '2/0' },
  { name: 'parameters shorter than the message', body: `${FIXED} 07 02 06 ${AS4}`, expected: '2/0' },
  { name: 'a parameter longer than the total parameters length', body: `${FIXED} 08 02 07 ${AS4}`, expected: '2/0' },
  { name: 'a parameter without a length', body: `${FIXED} 09 02 06 ${AS4} 02`, expected: '2/0' },
  { name: 'a capability longer than its parameter', body: buildOpenBody('41 05 0000fbf6'), expected: '2/0' },
  { name: 'a capability without a length', body: buildOpenBody(`${AS4} 41`), expected: '2/0' },
  { name: 'a 4-octet AS capability of length 0', body: buildOpenBody('41 00'), expected: '2/0' },
  { name: 'a 4-octet AS capability of length 1', body: buildOpenBody('41 01 00'), expected: '2/0' },
  { name: 'a 4-octet AS capability of length 5', body: buildOpenBody('41 05 0000fbf600'), expected: '2/0' },
  { name: 'a multiprotocol capability of length 3', body: buildOpenBody('01 03 000100'), expected: '2/0' },
  { name: 'a multiprotocol capability of length 0', body: buildOpenBody('01 00'), expected: '2/0' },
  { name: 'an authentication parameter (type 1)', body: buildOpenBody('00', 1), expected: '2/4' },
  { name: 'an unknown parameter', body: buildOpenBody('', 99), expected: '2/4' },
  { name: 'a parameter of type 0 and length 0', body: `${FIXED} 02 00 00`, expected: '2/4' },
  { name: 'extended parameters after a length of 0', body: `${FIXED} 00 ff 0000`, expected: '2/0' },
  { name: 'extended parameters without a length', body: `${FIXED} ff ff`, expected: '2/0' },
  { name: 'extended parameters with a truncated length', body: `${FIXED} ff ff 00`, expected: '2/0' },
  {
    name: 'extended parameters shorter than their length',
    body: `${FIXED} ff ff 000a 02 0006 ${AS4}`,
    expected: '2/0',
  },
  { name: 'a trailing byte after extended parameters', body: `${FIXED} ff ff 0009 02 0006 ${AS4} 00`, expected: '2/0' },
  { name: 'a truncated extended parameter', body: `${FIXED} ff ff 0009 02 0007 ${AS4}`, expected: '2/0' },
  { name: 'an extended parameter with a truncated length', body: `${FIXED} ff ff 0002 02 00`, expected: '2/0' },
  { name: 'a second parameter of type 255', body: `${FIXED} ff ff 0003 ff 0000`, expected: '2/4' },
]
for (const { name, body, expected } of REJECTED_CASES) {
  test(`decodeOpen rejects an OPEN with ${name} (NOTIFICATION ${expected})`, () =>
    assert.equal(decodeCapabilities(body), expected))
}

test('decodeOpen returns the supported version as error data for an unsupported version', () => {
  const result = decodeBgpMessage(frameBgpMessage(1, '03 fbf6 005a 0a090002 00'), FOUR_OCTET_AS_OPTIONS)
  assert('malformed' in result)
  assert.equal(encodeHex(result.malformed.data), '0004')
})

const as4: BgpCapability = { type: 'fourOctetAs', asn: 64502 }
const unknown = (code: number, value: string): BgpCapability => ({ type: 'unknown', code, value: decodeHex(value) })
const makeRestartCapability = (restartSeconds: number): BgpCapability => ({
  type: 'gracefulRestart',
  restarting: false,
  notification: false,
  restartSeconds,
  families: [],
})
const MAX_LENGTH_NAME = '61'.repeat(64)

const ACCEPTED_CASES: Readonly<{ name: string; body: string; capabilities: readonly BgpCapability[] }>[] = [
  { name: 'no parameters', body: `${FIXED} 00`, capabilities: [] },
  { name: 'an empty parameter', body: buildOpenBody(''), capabilities: [] },
  {
    name: 'several capabilities in one parameter',
    body: buildOpenBody(`${AS4} 02 00`),
    capabilities: [as4, { type: 'routeRefresh' }],
  },
  {
    name: 'several parameters',
    body: `${FIXED} 0c 02 06 ${AS4} 02 02 02 00`,
    capabilities: [as4, { type: 'routeRefresh' }],
  },
  {
    name: 'extended parameters',
    body: `${FIXED} ff ff 000e 02 0006 ${AS4} 02 0002 0200`,
    capabilities: [as4, { type: 'routeRefresh' }],
  },
  {
    name: 'extended parameters after a length other than 255',
    body: `${FIXED} 01 ff 0009 02 0006 ${AS4}`,
    capabilities: [as4],
  },
  { name: 'an empty list of extended parameters', body: `${FIXED} ff ff 0000`, capabilities: [] },
  {
    name: 'an unsupported address family',
    body: buildOpenBody('01 04 0019 00 46'),
    capabilities: [{ type: 'otherFamily', afi: 25, safi: 70 }],
  },
  {
    name: 'multicast',
    body: buildOpenBody('01 04 0001 00 02'),
    capabilities: [{ type: 'otherFamily', afi: 1, safi: 2 }],
  },
  {
    name: 'a route refresh capability with an extra byte',
    body: buildOpenBody('02 01 00'),
    capabilities: [unknown(2, '00')],
  },
  {
    name: 'an extended message capability with an extra byte',
    body: buildOpenBody('06 01 00'),
    capabilities: [unknown(6, '00')],
  },
  {
    name: 'an enhanced route refresh capability with an extra byte',
    body: buildOpenBody('46 01 00'),
    capabilities: [unknown(70, '00')],
  },
  {
    name: 'a truncated extended next hop capability',
    body: buildOpenBody('05 05 0001000100'),
    capabilities: [unknown(5, '0001000100')],
  },
  { name: 'an empty extended next hop capability', body: buildOpenBody('05 00'), capabilities: [unknown(5, '')] },
  {
    name: 'extended next hops for supported and unsupported families',
    body: buildOpenBody('05 18 0001 0001 0002  0001 0080 0002  0002 0001 0002  0001 0001 0001'),
    capabilities: [
      { type: 'extendedNextHop', family: 'ipv4' },
      { type: 'extendedNextHop', family: 'ipv6' },
    ],
  },
  {
    name: 'a graceful restart capability without a restart time',
    body: buildOpenBody('40 01 00'),
    capabilities: [unknown(64, '00')],
  },
  {
    name: 'a graceful restart capability with a truncated family',
    body: buildOpenBody('40 04 0078 0001'),
    capabilities: [unknown(64, '00780001')],
  },
  {
    name: 'several graceful restart capabilities, keeping the last',
    body: buildOpenBody('40 02 0078 40 02 000a'),
    capabilities: [makeRestartCapability(10)],
  },
  {
    name: 'the maximum restart time and an unsupported family',
    body: buildOpenBody('40 06 0fff 0019 46 80'),
    capabilities: [makeRestartCapability(4095)],
  },
  {
    name: 'an empty hostname',
    body: buildOpenBody('49 02 00 00'),
    capabilities: [{ type: 'hostname', host: '', domain: '' }],
  },
  { name: 'a hostname capability without lengths', body: buildOpenBody('49 00'), capabilities: [unknown(73, '')] },
  {
    name: 'a hostname capability without a domain',
    body: buildOpenBody('49 02 01 61'),
    capabilities: [unknown(73, '0161')],
  },
  { name: 'a truncated hostname', body: buildOpenBody('49 03 40 61 00'), capabilities: [unknown(73, '406100')] },
  { name: 'a truncated domain', body: buildOpenBody('49 04 01 61 02 62'), capabilities: [unknown(73, '01610262')] },
  {
    name: 'terminal control characters in the hostname',
    body: buildOpenBody('49 07 04 1b5b324a 01 ff'),
    capabilities: [{ type: 'hostname', host: '\u{fffd}[2J', domain: '\u{fffd}' }],
  },
  { name: 'a software version of 0 bytes', body: buildOpenBody('4b 01 00'), capabilities: [unknown(75, '00')] },
  { name: 'a software version without a length', body: buildOpenBody('4b 00'), capabilities: [unknown(75, '')] },
  { name: 'a truncated software version', body: buildOpenBody('4b 02 02 61'), capabilities: [unknown(75, '0261')] },
  {
    name: 'a software version of 64 bytes',
    body: buildOpenBody(`4b 41 40 ${MAX_LENGTH_NAME}`),
    capabilities: [{ type: 'softwareVersion', version: 'a'.repeat(64) }],
  },
  {
    name: 'a software version of 65 bytes',
    body: buildOpenBody(`4b 42 41 ${MAX_LENGTH_NAME} 61`),
    capabilities: [unknown(75, `41 ${MAX_LENGTH_NAME} 61`)],
  },
]
for (const { name, body, capabilities } of ACCEPTED_CASES) {
  test(`decodeOpen accepts an OPEN with ${name}`, () => assert.deepEqual(decodeCapabilities(body), capabilities))
}

test('decodeOpen accepts hold times of 0, 3 and 65,535 s', () => {
  for (const holdSeconds of [0, 3, 65_535]) {
    const body = frameBgpMessage(1, `04 fbf6 ${holdSeconds.toString(16).padStart(4, '0')} 0a090002 00`)
    const open = decodeBgpMessage(body, FOUR_OCTET_AS_OPTIONS)
    assert(!('malformed' in open) && open.type === 'open' && open.holdSeconds === holdSeconds)
  }
})

const open: OpenMessage = { type: 'open', asn: 64502, holdSeconds: 90, routerId: 0x0a09_0002, capabilities: [] }

test('encodeOpen writes no optional parameter if there are no capabilities', () => {
  assert.deepEqual(encodeBgpMessage(open, FOUR_OCTET_AS_OPTIONS), frameBgpMessage(1, `${FIXED} 00`))
})

for (const { length, format } of [
  { length: 250, format: `fe 02 fc 80 fa` },
  { length: 251, format: `ff ff 0100 02 00fd 80 fb` },
  { length: 255, format: `ff ff 0104 02 0101 80 ff` },
] as const) {
  test(`encodeOpen wraps a capability of ${length} bytes in ${length > 250 ? 'extended' : 'plain'} optional parameters`, () => {
    const capabilities = [unknown(128, '00'.repeat(length))]
    const bytes = encodeBgpMessage({ ...open, capabilities }, FOUR_OCTET_AS_OPTIONS)
    assert.equal(encodeHex(bytes), encodeHex(frameBgpMessage(1, `${FIXED} ${format} ${'00'.repeat(length)}`)))
    assert.deepEqual(decodeBgpMessage(bytes, FOUR_OCTET_AS_OPTIONS), { ...open, capabilities })
  })
}

test('encodeOpen truncates the names in a BGP OPEN at a character boundary and caps the graceful restart time', () => {
  const long = `${'a'.repeat(63)}é`
  const capabilities: BgpCapability[] = [{ type: 'hostname', host: long, domain: 'b' }, makeRestartCapability(5000)]
  assert.deepEqual(
    decodeBgpMessage(encodeBgpMessage({ ...open, capabilities }, FOUR_OCTET_AS_OPTIONS), FOUR_OCTET_AS_OPTIONS),
    {
      ...open,
      capabilities: [{ type: 'hostname', host: 'a'.repeat(63), domain: 'b' }, makeRestartCapability(4095)],
    },
  )
})
