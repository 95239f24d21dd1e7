// SPDX-License-Identifier: Apache-2.0
/** Strangers talk to HAProxy, so one of them may answer at its control port. */
import assert from 'node:assert/strict'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { Haproxy } from './haproxy.ts'

/** Fills a Pod that answers with these chunks, until the first pause. */
async function fill(chunks: readonly Buffer[]) {
  const [clock, sent] = [new SimClock(), new Array<string>()]
  const open = async () => {
    const socket = Object.assign(new Socket(), { write: (line: string) => sent.push(line) > 0, _read() {} })
    for (const chunk of [...chunks, null]) socket.push(chunk)
    return socket
  }
  const haproxy = new Haproxy({
    port: { open },
    commandsFor: (ports) => ports.map(({ name }) => `fill ${name}`),
    deadlinesFor: (ports) => ports.map(({ name }) => `deadline ${name}`),
    clock,
    log: { error() {}, warn() {}, info() {}, debug: undefined },
  })
  await clock.advance(1)
  haproxy.close()
  return { sent, failure: haproxy.failure }
}

test('a Pod gets deadlines for the ports that it has itself', async () => {
  const { sent } = await fill([Buffer.from('# be_name srv_admin_state\n80:default:shop 0\n')])
  assert.deepEqual(sent, [
    'show servers state\n',
    'fill 80:default:shop\n',
    'deadline 80:default:shop;show servers state\n',
  ])
})

test('an answer cannot fill our memory', async () => {
  const { failure } = await fill([Buffer.alloc(2 ** 25), Buffer.alloc(1)])
  assert.equal(failure, 'its answer is larger than 32 MiB')
})

test('Haproxy: the failure, which goes into the status of every GlobalService, quotes no command and no answer', async () => {
  for (const answer of ['# be_name srv_admin_state\n80:secret:secret 0\n', 'secret']) {
    const { failure } = await fill([Buffer.from(answer)])
    assert.match(failure, /the log of the fleet controller/)
    assert.doesNotMatch(failure, /secret/)
  }
})
