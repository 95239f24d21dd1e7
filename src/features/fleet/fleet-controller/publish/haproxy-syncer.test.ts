// SPDX-License-Identifier: Apache-2.0
/** HAProxy is exposed to untrusted clients, so responses on its control port may come from an attacker. */
import assert from 'node:assert/strict'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { SimClock } from '../../../../../test/framework/fake/clock.ts'
import { HaproxySyncer } from './haproxy-syncer.ts'

/** Runs one sync against a fake Pod that responds with these chunks. Returns the lines sent and the failure. */
async function runSync(chunks: readonly Buffer[]) {
  const [clock, sent] = [new SimClock(), new Array<string>()]
  const open = async () => {
    const socket = Object.assign(new Socket(), { write: (line: string) => sent.push(line) > 0, _read() {} })
    for (const chunk of [...chunks, null]) socket.push(chunk)
    return socket
  }
  const haproxy = new HaproxySyncer({
    port: { open },
    buildCommands: (backends) => backends.map(({ name }) => `fill ${name}`),
    clock,
    log: { error() {}, warn() {}, info() {}, debug: undefined },
  })
  await clock.advance(1)
  haproxy.close()
  return { sent, failure: haproxy.failure }
}

test('HaproxySyncer sends the commands for the backends that it has read, and then reads them again', async () => {
  const { sent } = await runSync([Buffer.from('# be_name srv_admin_state\n80:default:shop 0\n')])
  assert.deepEqual(sent, ['show servers state\n', 'fill 80:default:shop\n', 'show servers state\n'])
})

test('HaproxySyncer rejects a response from HAProxy that is larger than 32 MiB', async () => {
  const { failure } = await runSync([Buffer.alloc(2 ** 25), Buffer.alloc(1)])
  assert.equal(failure, 'its response is larger than 32 MiB')
})

test("HaproxySyncer quotes no HAProxy command or response in its error, because the error appears in every GlobalService's status", async () => {
  for (const response of ['# be_name srv_admin_state\n80:secret:secret 0\n', 'secret']) {
    const { failure } = await runSync([Buffer.from(response)])
    assert.match(failure, /the log of the fleet controller/)
    assert.doesNotMatch(failure, /secret/)
  }
})
