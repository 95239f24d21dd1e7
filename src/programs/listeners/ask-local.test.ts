// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { Fault } from '../../lib/fault.ts'
import { createLog } from '../../lib/log.ts'
import { Metrics } from '../../lib/metrics.ts'
import { askLocal } from './ask-local.ts'
import { type Documents, documentAnswer } from './documents.ts'
import { openLocalSocket } from './local-socket.ts'
import { locally } from './reading.ts'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-ask-'))
after(() => rmSync(scratch, { recursive: true }))

const log = createLog('none')
const nothing = () => ({})
const DOCUMENTS: Documents = {
  state: () => ({ answer: 42, question: null }),
  plan: nothing,
  peers: nothing,
  members: nothing,
  history: nothing,
}
const LONG: Documents = { ...DOCUMENTS, plan: () => ({ short: 1, long: unread() }) }
function* unread(): Generator<number> {
  yield 1
  assert.fail('somebody reads it')
}

/** A component name that is unique to this test process, because other daemons may run on this machine. */
const program = `test-${process.pid}`

const PLACES = [
  ['a socket file in the run directory', { usable: true, path: scratch }],
  ['an abstract socket', { usable: false, path: '/nowhere', why: '' }],
] as const
for (const [name, directory] of PLACES) {
  test(`queryLocalDaemon reaches a daemon that listens on ${name}`, async () => {
    const readable = { metrics: new Metrics(), documents: () => DOCUMENTS }
    const socket = await openLocalSocket({ program, directory }, locally(readable), log)
    const text = await askLocal({ program, runDirectory: directory.path }, 'state')
    assert.deepEqual(JSON.parse(text), { answer: 42, question: null })
    const part = await askLocal({ program, runDirectory: directory.path }, 'state', { only: 'answer,of' })
    assert.deepEqual(JSON.parse(part), { answer: 42 })
    await socket?.close()
  })
}

const textOf = async (url: string) => [...(await documentAnswer(LONG, 'plan', url)).pieces].join('')

test('serveAdminEndpoint does not generate a list that the only parameter excludes', async () => {
  assert.deepEqual(JSON.parse(await textOf('/api/v1/plan?only=short')), { short: 1 })
  assert.deepEqual(JSON.parse(await textOf('/api/v1/plan?only=other')), {})
  await assert.rejects(textOf('/api/v1/plan'), /somebody reads it/)
})

const ALL = ['', 'a', 'b', 'c', '%']
const ASKED: readonly (readonly [string, readonly string[]])[] = [
  ['/api/v1/peers', ALL],
  ['/api/v1/peers?', ALL],
  ['/api/v1/peers?x=only', ALL],
  ['/api/v1/peers?only=', ['']],
  ['/api/v1/peers?only=a,b&only=c', ['a', 'b']],
  ['/api/v1/peers?only=%', ['%']],
]
for (const [url, expected] of ASKED) {
  test(`serveAdminEndpoint returns the fields selected by ${url}`, async () => {
    const documents = { ...DOCUMENTS, peers: () => Object.fromEntries(ALL.map((field) => [field, 1])) }
    const { pieces } = await documentAnswer(documents, 'peers', url)
    assert.deepEqual(Object.keys(JSON.parse([...pieces].join(''))), expected)
  })
}

test('queryLocalDaemon lists the socket paths that it tried if no daemon is running', async () => {
  const asked = askLocal({ program, runDirectory: scratch }, 'state')
  await assert.rejects(asked, (error) => {
    assert.ok(error instanceof Fault)
    assert.match(error.message, new RegExp(`^no ${program} answers on this machine: .*${scratch}.*@metallb-${program}`))
    return true
  })
})

test('queryLocalDaemon reports that the daemon is still starting', async () => {
  const directory = { usable: true, path: scratch } as const
  const readable = { metrics: new Metrics(), documents: () => null }
  const socket = await openLocalSocket({ program, directory }, locally(readable), log)
  await assert.rejects(askLocal({ program, runDirectory: scratch }, 'plan'), /says: this is still starting/)
  await socket?.close()
})
