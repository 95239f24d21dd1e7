// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseNameGroups } from '../../lib/name-groups.ts'
import { textAt } from '../../lib/unchecked.ts'
import { MOST_CHARACTERS, SpeakerLists } from './speaker-lists.ts'

const parse = (groups: readonly unknown[]) => parseNameGroups(groups, 'names', (group) => textAt(group, 'message'))

function rig() {
  const [changed, lost] = [new Array<string>(), new Set<string>()]
  const isLive = (node: string) => !lost.has(node)
  const lists = new SpeakerLists({
    namespace: 'home',
    path: ['list'],
    parse,
    isLive,
    onChange: (name) => changed.push(name),
  })
  const say = (node: string, names: readonly string[], message: string) => {
    const metadata = { name: `speaker-${node}`, namespace: 'home', labels: {}, annotations: {} }
    const status = { list: [{ names, message }] }
    lists.take({ type: 'applied', object: { apiVersion: '', kind: 'ConfigurationState', metadata, status } })
    return changed.splice(0)
  }
  return { lists, say, lost }
}

test('SpeakerReportIndex returns the latest report of a live speaker and notifies only about changes', () => {
  const { lists, say, lost } = rig()
  assert.deepEqual(
    [say('a', ['x', 'y'], 'old'), say('a', ['x', 'z'], 'old'), say('b', ['x'], 'new')],
    [['x', 'y'], ['y', 'z'], ['x']],
  )
  assert.deepEqual([lists.get('x'), lists.get('y')], ['new', undefined])
  assert.equal(
    lists.get('x', (node) => node === 'a'),
    'old',
  )
  lost.add('b')
  assert.deepEqual([lists.get('x'), [...lists.all().keys()]], ['old', ['x', 'z']])
})

test('SpeakerReportIndex bounds the total size of reports from a compromised speaker', () => {
  const { lists, say } = rig()
  const overhead = JSON.stringify([{ names: ['100'], message: '' }]).length
  for (let at = 100; at < 200; at++) say(`made-up-${at}`, [`${at}`], 'x'.repeat(MOST_CHARACTERS / 80 - overhead))
  assert.equal(lists.all().size, 80)
})
