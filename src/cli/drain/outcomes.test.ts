// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { evaluateDrainOutcomes, formatDrainOutcome, formatDrainSummary, parseDrainReport } from './outcomes.ts'

const STAYS = 'stays, because no other node can announce it'
const UNREPORTED = 'no other node has reported it yet'

/** Parses announcements that are written as `SERVICE PROTOCOL [NODE]`. */
function parseAnnouncements(lines: readonly string[]) {
  return lines.map((line) => {
    const [service = '', protocol, node = ''] = line.split(' ')
    return { service, protocol: protocol === 'bgp' ? 'bgp' : 'layer2', node } as const
  })
}

const CASES = [
  {
    name: 'counts a Service that stays with both protocols once',
    drain: { remaining: 2, layer2Services: ['d/a'], bgpServices: ['d/a'] },
    before: ['d/a layer2', 'd/a bgp', 'd/b layer2'],
    others: [],
    expected: [`d/a (bgp): ${STAYS}`, `d/a (layer2): ${STAYS}`, `d/b (layer2): ${UNREPORTED}`],
    summary: ', but still announces 1 Service',
  },
  {
    name: 'reports the protocols of a Service separately',
    drain: { remaining: 1, layer2Services: ['d/a'], memberlistDisabled: true },
    before: ['d/a layer2', 'd/a bgp'],
    others: ['d/a bgp n3', 'd/a bgp n2', 'd/other bgp n2'],
    expected: [
      'd/a (bgp): moved, now announced by n2 and n3',
      'd/a (layer2): stays, because Layer 2 cannot be drained while memberlist is disabled',
    ],
    summary: ', but still announces 1 Service',
  },
  {
    name: 'believes the speaker that a Service stays, although another node has a status for it',
    drain: { remaining: 1, bgpServices: ['d/a'] },
    before: ['d/a bgp'],
    others: ['d/a bgp n2'],
    expected: [`d/a (bgp): ${STAYS}`],
    summary: ', but still announces 1 Service',
  },
  {
    name: 'lists a Service that stays although it had no status object',
    drain: { remaining: 1, layer2Services: ['d/a'] },
    before: [],
    others: [],
    expected: [`d/a (layer2): ${STAYS}`],
    summary: ', but still announces 1 Service',
  },
  {
    name: "lists all Services that stay if the speaker's count explains those that its list omits",
    drain: { remaining: 2, layer2Services: ['d/a'] },
    before: ['d/a layer2', 'd/b layer2', 'd/c layer2'],
    others: ['d/c layer2 n2'],
    expected: [`d/a (layer2): ${STAYS}`, `d/b (layer2): ${STAYS}`, 'd/c (layer2): moved, now announced by n2'],
    summary: ', but still announces 2 Services',
  },
  {
    name: 'does not guess which of two unlisted Services stays',
    drain: { remaining: 2, layer2Services: ['d/a'] },
    before: ['d/a layer2', 'd/b layer2', 'd/c layer2'],
    others: [],
    expected: [`d/a (layer2): ${STAYS}`, `d/b (layer2): ${UNREPORTED}`, `d/c (layer2): ${UNREPORTED}`],
    summary: ', but still announces at least 1 Service',
  },
]

for (const { name, drain, before, others, expected, summary } of CASES) {
  test(`evaluateDrainOutcomes ${name}`, () => {
    const report = parseDrainReport({ status: { drain } })
    assert.ok(report)
    const drainOutcomes = evaluateDrainOutcomes({
      report,
      before: parseAnnouncements(before),
      others: parseAnnouncements(others),
    })
    assert.deepEqual(drainOutcomes.map(formatDrainOutcome), expected)
    assert.equal(formatDrainSummary('n1', report, drainOutcomes), `node n1 is drained${summary}`)
  })
}

test('evaluateDrainOutcomes does not attribute the remaining announcement of another Service to the selected one', () => {
  const listed = parseAnnouncements(['d/other layer2'])
  const report = { id: '', remaining: 1, listed, bgpPeers: [], memberlistDisabled: false }
  assert.deepEqual(
    evaluateDrainOutcomes({ report, before: parseAnnouncements(['d/a layer2']), others: [], service: 'd/a' }),
    [{ service: 'd/a', protocol: 'layer2', outcome: 'unreported' }],
  )
})
