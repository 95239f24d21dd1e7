// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what the forwarding client sends to an agent that is stalled or full. The integration tests cover the real
 * agent.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { constants } from 'node:os'
import { type TestContext, test } from 'node:test'
import { waitUntil } from '../../test/framework/netns/poll.ts'
import { systemClock as clock } from '../lib/clock.ts'
import { NftablesAgentClient } from './agent-client.ts'
import {
  AGENT_RECORD_BYTES,
  AGENT_STATUS_REPORT_BYTES,
  AGENT_TABLES,
  encodeAgentCommand,
  type ServiceForwardingRules,
} from './agent-protocol.ts'

const buildPortList = (port: number): ServiceForwardingRules => ({
  forwards: [{ ip: { family: 'ipv4', bits: 1n }, port, targets: [] }],
  rejects: [],
})

/** Returns a client that has sent its first list, which contains port 1. */
async function createConnectedClient(t: TestContext) {
  const socketPath = `\0metallb-${randomUUID()}`
  const server = createServer().listen(socketPath)
  const rules = new NftablesAgentClient({ socketPath, tables: ['forwarding'], clock, onChange: () => {} })
  const socket = await new Promise<Socket>((resolve) => server.once('connection', resolve))
  t.after(() => {
    rules.close()
    socket.destroy()
    server.close()
  })
  let unread = Buffer.alloc(0)
  socket.on('data', (bytes: Buffer) => (unread = Buffer.concat([unread, bytes])))
  /**
   * Reads the records up to the next commit. Each is returned as `whole` or as the entry's port, which is negative for
   * a deletion.
   */
  const readCommit = async () => {
    while (!unread.subarray(-AGENT_RECORD_BYTES).equals(encodeAgentCommand('commit'))) await once(socket, 'data')
    const bytes = unread
    unread = Buffer.alloc(0)
    return Array.from({ length: bytes.length / AGENT_RECORD_BYTES - 1 }, (_, at) => {
      const [kind, port] = [bytes[at * AGENT_RECORD_BYTES], bytes.readUInt16BE(at * AGENT_RECORD_BYTES + 2)]
      return kind === 1 ? 'whole' : kind === 2 ? port : -port
    })
  }
  const sendReport = (done: number, errno = 0) =>
    socket.write(Buffer.concat([Buffer.of(6, 0, 0, 0, 0, 0, 0, done)], AGENT_STATUS_REPORT_BYTES).fill(errno, 49, 50))
  rules.set('a', buildPortList(1))
  rules.start()
  assert.deepEqual(await readCommit(), ['whole', 1])
  return { rules, readCommit, sendReport }
}

test('the speaker resends all entries after the nftables agent dropped some with E2BIG, then sends only changes again', async (t) => {
  const { rules, readCommit, sendReport } = await createConnectedClient(t)
  rules.set('b', buildPortList(2))
  sendReport(1, constants.errno.E2BIG)
  assert.deepEqual(await readCommit(), ['whole', 1, 2])
  rules.set('b', buildPortList(3))
  sendReport(2)
  assert.deepEqual(await readCommit(), [-2, 3])
})

test("the client of the nftables agent does not accumulate a Service's removed ports while the agent is stalled", async (t) => {
  const { rules, readCommit, sendReport } = await createConnectedClient(t)
  for (let port = 2; port <= 3000; port++) rules.set('a', buildPortList(port))
  sendReport(1)
  assert.deepEqual(await readCommit(), ['whole', 3000])
})

for (const { error, remediation } of [
  {
    error: 'EPERM',
    remediation: 'Give the container "nftables-agent" the capability NET_ADMIN, outside of a user namespace.',
  },
  { error: 'EPROTONOSUPPORT', remediation: 'Load the kernel module nf_tables.' },
  {
    error: 'ENOENT',
    remediation:
      'Load the kernel modules of nftables for ct, fib, hash, limit, nat and reject. Connection retry also needs CONFIG_NF_CONNTRACK_TIMEOUT, and redispatch the modules nft_numgen, sch_ingress, cls_bpf and act_mirred.',
  },
] as const) {
  test(`the client of the nftables agent explains ${error} for an enabled table if the removal of the others fails too`, async (t) => {
    const socketPath = `\0metallb-${randomUUID()}`
    const report = Buffer.concat([Buffer.of(6)], AGENT_STATUS_REPORT_BYTES)
    for (const index of AGENT_TABLES.keys()) report.writeUInt16BE(constants.errno[error], 48 + 2 * index)
    const server = createServer((socket) => socket.end(report)).listen(socketPath)
    const failure = Promise.withResolvers<string>()
    const client = new NftablesAgentClient({
      socketPath,
      tables: ['ping'],
      clock,
      onChange: (state) => state.code === 'failing' && failure.resolve(state.reason),
    })
    t.after(() => {
      client.close()
      server.close()
    })
    assert.equal(await failure.promise, `The nftables agent cannot write its ping rules (${error}). ${remediation}`)
  })
}

test('the client of the nftables agent points to the OUTPUT chain if the agent reports ECANCELED', async (t) => {
  const { rules, sendReport } = await createConnectedClient(t)

  sendReport(1, constants.errno.ECANCELED)
  await waitUntil(() => rules.state.code === 'failing', 'the report')

  assert.match('reason' in rules.state ? rules.state.reason : '', /\(ECANCELED\)\. A firewall .* its OUTPUT chain\.$/)
})

test('the client of the nftables agent names the container if the agent is unreachable', async (t) => {
  const failure = Promise.withResolvers<string>()
  const client = new NftablesAgentClient({
    socketPath: '/nonexistent/socket',
    tables: ['ping'],
    clock,
    onChange: (state) => state.code === 'absent' && failure.resolve(state.reason),
  })
  t.after(() => client.close())

  assert.match(
    await failure.promise,
    /^The nftables agent is unreachable at .* the container "nftables-agent" runs in this Pod, and read its log\.$/,
  )
})
