// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_CACHED_SPEAKER_REPORT_CHARS, NotAnnouncedReportIndex } from './not-announced-report-index.ts'

const REASON = 'noEndpoints'

function createFixture() {
  const [changed, lost] = [new Array<string>(), new Set<string>()]
  const isLive = (node: string) => !lost.has(node)
  const index = new NotAnnouncedReportIndex({ namespace: 'home', isLive, onChange: (name) => changed.push(name) })
  const report = (node: string, services: readonly string[], message: string) => {
    const metadata = { name: `speaker-${node}`, namespace: 'home', labels: {}, annotations: {} }
    const status = { notAnnounced: [{ services, reason: REASON, message }] }
    index.onEvent({ type: 'applied', object: { apiVersion: '', kind: 'ConfigurationState', metadata, status } })
    return changed.splice(0)
  }
  return { index, report, lost }
}

test('NotAnnouncedReportIndex returns the latest status report of a live speaker and notifies its listener only of changes', () => {
  const { index, report, lost } = createFixture()
  assert.deepEqual(
    [report('a', ['x', 'y'], 'old'), report('a', ['x', 'z'], 'old'), report('b', ['x'], 'new')],
    [['x', 'y'], ['y', 'z'], ['x']],
  )
  assert.deepEqual([index.get('x')?.message, index.get('y')?.message], ['new', undefined])
  assert.equal(index.get('x', (node) => node === 'a')?.message, 'old')
  lost.add('b')
  assert.deepEqual([index.get('x')?.message, index.get('z')?.message], ['old', 'old'])
})

test('NotAnnouncedReportIndex bounds the total size of reports from a compromised speaker', () => {
  const { index, report } = createFixture()
  const overhead = JSON.stringify([{ services: ['100'], reason: REASON, message: '' }]).length
  for (let at = 100; at < 200; at++) {
    report(`made-up-${at}`, [`${at}`], 'x'.repeat(MAX_CACHED_SPEAKER_REPORT_CHARS / 80 - overhead))
  }
  assert.equal(Array.from({ length: 100 }, (_, at) => index.get(`${100 + at}`)).filter(Boolean).length, 80)
})
