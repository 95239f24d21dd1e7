// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MOST_CHARACTERS, SpeakerLists } from './speaker-lists.ts'

function rig() {
  const [changed, lost] = [new Array<string>(), new Set<string>()]
  const isLive = (node: string) => !lost.has(node)
  const lists = new SpeakerLists({ namespace: 'home', code: 'list', isLive, onChange: (name) => changed.push(name) })
  const say = (node: string, message: string) => {
    const metadata = { name: `speaker-${node}`, namespace: 'home', labels: {}, annotations: {} }
    const status = { conditions: [{ type: 'metallb.io/list', message }] }
    lists.take({ type: 'applied', object: { apiVersion: '', kind: 'ConfigurationState', metadata, status } })
    return changed.splice(0)
  }
  return { lists, say, lost }
}

test('the latest word of a live speaker counts, and only differences are passed on', () => {
  const { lists, say, lost } = rig()
  assert.deepEqual([say('a', 'x, y: old'), say('a', 'x, z: old'), say('b', 'x: new')], [['x', 'y'], ['y', 'z'], ['x']])
  assert.deepEqual([lists.get('x'), lists.get('y')], ['new', undefined])
  assert.equal(
    lists.get('x', (node) => node === 'a'),
    'old',
  )
  lost.add('b')
  assert.deepEqual([lists.get('x'), [...lists.all().keys()]], ['old', ['x', 'z']])
})

test('a stolen speaker cannot fill the controller', () => {
  const { lists, say } = rig()
  for (let at = 0; at < 100; at++) say(`made-up-${at}`, `${at}: `.padEnd(MOST_CHARACTERS / 80, 'x'))
  assert.equal(lists.all().size, 80)
})
