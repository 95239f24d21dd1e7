// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FOUR_OCTET_AS_OPTIONS, frameBgpMessage } from '../../../test/fuzz/bgp-vectors.ts'
import { fromHex, toHex } from '../../net/bytes.ts'
import { decodeBgpMessage, encodeBgpMessage } from './codec.ts'
import type { BgpCapability, OpenMessage } from './message.ts'

/** Fixed OPEN fields: version 4, AS 64502, hold time 90 s and identifier 10.9.0.2. */
const FIXED = '04 fbf6 005a 0a090002'
const AS4 = '41 04 0000fbf6'

/** Builds an OPEN body in hex with one optional parameter of the given type, in the standard format. */
function buildOpenBody(value: string, type = 2): string {
  const length = fromHex(value).length
  return `${FIXED} ${toHex(Uint8Array.of(length + 2, type, length))} ${value}`
}

function decodeCapabilities(body: string): readonly BgpCapability[] | string {
  const result = decodeBgpMessage(frameBgpMessage(1, body), FOUR_OCTET_AS_OPTIONS)
  if ('malformed' in result) return `${result.malformed.code}/${result.malformed.subcode}`
  assert(result.type === 'open')
  return result.capabilities
}

/** Invalid OPENs from hostile peers, each with the expected error code and subcode. */
const REJECTED_CASES: [string, string, string][] = [
  ['version 3', '03 fbf6 005a 0a090002 00', '2/1'],
  ['version 5', '05 fbf6 005a 0a090002 00', '2/1'],
  ['version 3 and other errors', '03 0000 0001 00000000 07', '2/1'],
  ['AS number 0', '04 0000 005a 0a090002 00', '2/2'],
  ['AS number 0 in the 4-octet capability', buildOpenBody('41 04 00000000'), '2/2'],
  ['hold time 1', '04 fbf6 0001 0a090002 00', '2/6'],
  ['hold time 2', '04 fbf6 0002 0a090002 00', '2/6'],
  ['BGP identifier 0', '04 fbf6 005a 00000000 00', '2/3'],
  ['a trailing byte after empty parameters', `${FIXED} 00 00`, '2/0'],
  ['a trailing byte after a parameter', `${buildOpenBody(AS4)} 00`, '2/0'],
  ['parameters longer than the message', `${FIXED} 09 02 06 ${AS4}`, '2/0'],
  ['parameters shorter than the message', `${FIXED} 07 02 06 ${AS4}`, '2/0'],
  ['a parameter longer than the total parameters length', `${FIXED} 08 02 07 ${AS4}`, '2/0'],
  ['a parameter without a length', `${FIXED} 09 02 06 ${AS4} 02`, '2/0'],
  ['a capability longer than its parameter', buildOpenBody('41 05 0000fbf6'), '2/0'],
  ['a capability without a length', buildOpenBody(`${AS4} 41`), '2/0'],
  ['a 4-octet AS capability of length 0', buildOpenBody('41 00'), '2/0'],
  ['a 4-octet AS capability of length 1', buildOpenBody('41 01 00'), '2/0'],
  ['a 4-octet AS capability of length 5', buildOpenBody('41 05 0000fbf600'), '2/0'],
  ['a multiprotocol capability of length 3', buildOpenBody('01 03 000100'), '2/0'],
  ['a multiprotocol capability of length 0', buildOpenBody('01 00'), '2/0'],
  ['an authentication parameter (type 1)', buildOpenBody('00', 1), '2/4'],
  ['an unknown parameter', buildOpenBody('', 99), '2/4'],
  ['a parameter of type 0 and length 0', `${FIXED} 02 00 00`, '2/4'],
  ['extended parameters after a length of 0', `${FIXED} 00 ff 0000`, '2/0'],
  ['extended parameters without a length', `${FIXED} ff ff`, '2/0'],
  ['extended parameters with a truncated length', `${FIXED} ff ff 00`, '2/0'],
  ['extended parameters shorter than their length', `${FIXED} ff ff 000a 02 0006 ${AS4}`, '2/0'],
  ['a trailing byte after extended parameters', `${FIXED} ff ff 0009 02 0006 ${AS4} 00`, '2/0'],
  ['a truncated extended parameter', `${FIXED} ff ff 0009 02 0007 ${AS4}`, '2/0'],
  ['an extended parameter with a truncated length', `${FIXED} ff ff 0002 02 00`, '2/0'],
  ['a second parameter of type 255', `${FIXED} ff ff 0003 ff 0000`, '2/4'],
]
for (const [name, body, expected] of REJECTED_CASES) {
  test(`decodeOpen rejects an OPEN with ${name} (NOTIFICATION ${expected})`, () =>
    assert.equal(decodeCapabilities(body), expected))
}

test('decodeOpen returns the supported version as error data for an unsupported version', () => {
  const result = decodeBgpMessage(frameBgpMessage(1, '03 fbf6 005a 0a090002 00'), FOUR_OCTET_AS_OPTIONS)
  assert('malformed' in result)
  assert.equal(toHex(result.malformed.data), '0004')
})

const as4: BgpCapability = { type: 'fourOctetAs', asn: 64502 }
const unknown = (code: number, value: string): BgpCapability => ({ type: 'unknown', code, value: fromHex(value) })
const makeRestartCapability = (restartSeconds: number): BgpCapability => ({
  type: 'gracefulRestart',
  restarting: false,
  notification: false,
  restartSeconds,
  families: [],
})
const MAX_LENGTH_NAME = '61'.repeat(64)

const ACCEPTED_CASES: [string, string, readonly BgpCapability[]][] = [
  ['no parameters', `${FIXED} 00`, []],
  ['an empty parameter', buildOpenBody(''), []],
  ['several capabilities in one parameter', buildOpenBody(`${AS4} 02 00`), [as4, { type: 'routeRefresh' }]],
  ['several parameters', `${FIXED} 0c 02 06 ${AS4} 02 02 02 00`, [as4, { type: 'routeRefresh' }]],
  ['extended parameters', `${FIXED} ff ff 000e 02 0006 ${AS4} 02 0002 0200`, [as4, { type: 'routeRefresh' }]],
  ['extended parameters after a length other than 255', `${FIXED} 01 ff 0009 02 0006 ${AS4}`, [as4]],
  ['an empty list of extended parameters', `${FIXED} ff ff 0000`, []],
  ['an unsupported address family', buildOpenBody('01 04 0019 00 46'), [{ type: 'otherFamily', afi: 25, safi: 70 }]],
  ['multicast', buildOpenBody('01 04 0001 00 02'), [{ type: 'otherFamily', afi: 1, safi: 2 }]],
  ['a route refresh capability with an extra byte', buildOpenBody('02 01 00'), [unknown(2, '00')]],
  ['an extended message capability with an extra byte', buildOpenBody('06 01 00'), [unknown(6, '00')]],
  ['an enhanced route refresh capability with an extra byte', buildOpenBody('46 01 00'), [unknown(70, '00')]],
  ['a truncated extended next hop capability', buildOpenBody('05 05 0001000100'), [unknown(5, '0001000100')]],
  ['an empty extended next hop capability', buildOpenBody('05 00'), [unknown(5, '')]],
  [
    'extended next hops for supported and unsupported families',
    buildOpenBody('05 18 0001 0001 0002  0001 0080 0002  0002 0001 0002  0001 0001 0001'),
    [
      { type: 'extendedNextHop', family: 'ipv4' },
      { type: 'extendedNextHop', family: 'ipv6' },
    ],
  ],
  ['a graceful restart capability without a restart time', buildOpenBody('40 01 00'), [unknown(64, '00')]],
  [
    'a graceful restart capability with a truncated family',
    buildOpenBody('40 04 0078 0001'),
    [unknown(64, '00780001')],
  ],
  [
    'several graceful restart capabilities, keeping the last',
    buildOpenBody('40 02 0078 40 02 000a'),
    [makeRestartCapability(10)],
  ],
  [
    'the maximum restart time and an unsupported family',
    buildOpenBody('40 06 0fff 0019 46 80'),
    [makeRestartCapability(4095)],
  ],
  ['an empty hostname', buildOpenBody('49 02 00 00'), [{ type: 'hostname', host: '', domain: '' }]],
  ['a hostname capability without lengths', buildOpenBody('49 00'), [unknown(73, '')]],
  ['a hostname capability without a domain', buildOpenBody('49 02 01 61'), [unknown(73, '0161')]],
  ['a truncated hostname', buildOpenBody('49 03 40 61 00'), [unknown(73, '406100')]],
  ['a truncated domain', buildOpenBody('49 04 01 61 02 62'), [unknown(73, '01610262')]],
  [
    'terminal control characters in the hostname',
    buildOpenBody('49 07 04 1b5b324a 01 ff'),
    [{ type: 'hostname', host: '\u{fffd}[2J', domain: '\u{fffd}' }],
  ],
  ['a software version of 0 bytes', buildOpenBody('4b 01 00'), [unknown(75, '00')]],
  ['a software version without a length', buildOpenBody('4b 00'), [unknown(75, '')]],
  ['a truncated software version', buildOpenBody('4b 02 02 61'), [unknown(75, '0261')]],
  [
    'a software version of 64 bytes',
    buildOpenBody(`4b 41 40 ${MAX_LENGTH_NAME}`),
    [{ type: 'softwareVersion', version: 'a'.repeat(64) }],
  ],
  [
    'a software version of 65 bytes',
    buildOpenBody(`4b 42 41 ${MAX_LENGTH_NAME} 61`),
    [unknown(75, `41 ${MAX_LENGTH_NAME} 61`)],
  ],
]
for (const [name, body, capabilities] of ACCEPTED_CASES) {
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

for (const [length, format] of [
  [250, `fe 02 fc 80 fa`],
  [251, `ff ff 0100 02 00fd 80 fb`],
  [255, `ff ff 0104 02 0101 80 ff`],
] as const) {
  test(`encodeOpen wraps a capability of ${length} bytes in ${length > 250 ? 'extended' : 'plain'} optional parameters`, () => {
    const capabilities = [unknown(128, '00'.repeat(length))]
    const bytes = encodeBgpMessage({ ...open, capabilities }, FOUR_OCTET_AS_OPTIONS)
    assert.equal(toHex(bytes), toHex(frameBgpMessage(1, `${FIXED} ${format} ${'00'.repeat(length)}`)))
    assert.deepEqual(decodeBgpMessage(bytes, FOUR_OCTET_AS_OPTIONS), { ...open, capabilities })
  })
}

test('encodeOpen truncates names at a character boundary and caps the restart time', () => {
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
