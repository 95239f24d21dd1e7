// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ArpClaim, ArpClaimLog, parseArpClaim } from './arp-claim-log.ts'

const IP = '198.18.0.1'
const [A, B] = ['02:00:00:00:00:0a', '02:00:00:00:00:0b']

/** Builds a log from shorthand: `A5` is an ARP reply from A at 5 ms, and `b7` is a gratuitous ARP from B at 7 ms. */
function buildClaimLog(...claims: readonly string[]): ArpClaimLog {
  const claimLog = new ArpClaimLog()
  for (const claim of claims) {
    const [letter = ''] = claim
    const kind: ArpClaim['kind'] = letter === letter.toUpperCase() ? 'reply' : 'gratuitous'
    claimLog.add({ ip: IP, mac: letter.toUpperCase() === 'A' ? A : B, kind, atMs: Number(claim.slice(1)) })
  }
  return claimLog
}

test('parseArpClaim parses replies and gratuitous ARPs and ignores other arp-prober lines', () => {
  const reply = parseArpClaim('198.18.0.1 02:00:00:00:00:0a reply 1500000')
  assert.deepEqual(reply, { ip: IP, mac: A, kind: 'reply', atMs: 1.5 })
  assert.equal(parseArpClaim('198.18.0.1 02:00:00:00:00:0a gratuitous 7000000')?.kind, 'gratuitous')
  for (const other of ['ready', '', '198.18.0.1 02:00:00:00:00:0a asks 5']) {
    assert.equal(parseArpClaim(other), undefined)
  }
})

const REPLY_GAP_CASES: readonly Readonly<{
  name: string
  claims: string[]
  fromMs: number
  toMs: number
  expected: number
}>[] = [
  { name: 'returns the whole span if there are no replies', claims: [], fromMs: 10, toMs: 110, expected: 100 },
  {
    name: 'finds a gap in the middle of the span',
    claims: ['A10', 'A15', 'A65', 'A70'],
    fromMs: 10,
    toMs: 70,
    expected: 50,
  },
  { name: 'finds a gap at the end of the span', claims: ['A10', 'A15'], fromMs: 10, toMs: 100, expected: 85 },
  { name: 'finds a gap at the start of the span', claims: ['A60', 'A65'], fromMs: 10, toMs: 65, expected: 50 },
  { name: 'counts replies from any host', claims: ['A10', 'B20', 'A30'], fromMs: 10, toMs: 30, expected: 10 },
  { name: 'ignores gratuitous ARPs', claims: ['A10', 'b20', 'A40'], fromMs: 10, toMs: 40, expected: 30 },
  { name: 'ignores replies outside the span', claims: ['A5', 'A20', 'A90', 'A95'], fromMs: 10, toMs: 30, expected: 10 },
]

for (const { name, claims, fromMs, toMs, expected } of REPLY_GAP_CASES) {
  test(`the test helper that measures the longest gap between ARP replies ${name}`, () => {
    assert.equal(buildClaimLog(...claims).measureMaxReplyGapMs(IP, { fromMs, toMs }), expected)
  })
}

test('ArpClaimLog finds the first reply and the first claim from a different MAC address', () => {
  const claimLog = buildClaimLog('A10', 'B12', 'A15', 'b18', 'B20', 'A25')
  assert.equal(claimLog.findFirstReplyFromOther(IP, A, 13)?.atMs, 20)
  assert.equal(claimLog.findFirstReplyFromOther(IP, A, 21), undefined)
  assert.equal(claimLog.findFirstClaimFromOther(IP, A, 13)?.atMs, 18)
  assert.equal(claimLog.findFirstReplyFromOther('198.18.0.2', A, 0), undefined)
})

const NON_OWNER_CLAIM_CASES: readonly Readonly<{ name: string; claims: string[]; expected: number | null }>[] = [
  { name: 'returns null if only one host claims the address', claims: ['A10', 'A20'], expected: null },
  {
    name: 'returns the last claim of the host that lost the address',
    claims: ['A10', 'B11', 'A20', 'B21', 'B30'],
    expected: 20,
  },
  { name: 'counts gratuitous ARPs', claims: ['B10', 'B15', 'a18', 'B20'], expected: 18 },
  { name: 'ignores claims after the span', claims: ['B10', 'B15', 'A200'], expected: null },
]

for (const { name, claims, expected } of NON_OWNER_CLAIM_CASES) {
  test(`the test helper that finds the last ARP claim by a host other than the owner ${name}`, () => {
    assert.equal(buildClaimLog(...claims).findLastNonOwnerClaimMs(IP, { fromMs: 0, toMs: 100 }), expected)
  })
}

test('ArpClaimLog measures how long two hosts claim the same address', () => {
  const span = { fromMs: 0, toMs: 1000 }
  assert.equal(buildClaimLog('A10', 'B11', 'A15', 'B16').measureDualOwnershipMs(IP, span, 20), 6)
  assert.equal(buildClaimLog('A10', 'A15', 'B60', 'B65').measureDualOwnershipMs(IP, span, 20), 0)
})

test('ArpClaimLog lists the claimants and claims of an address within a time span', () => {
  const claimLog = buildClaimLog('A10', 'b11', 'A15')
  assert.deepEqual([...claimLog.listClaimants(IP, { fromMs: 0, toMs: 12 })], [A, B])
  assert.deepEqual([...claimLog.listClaimants(IP, { fromMs: 12, toMs: 20 })], [A])
  assert.deepEqual(
    claimLog.listClaims(IP, 11).map(({ atMs }) => atMs),
    [11, 15],
  )
})
