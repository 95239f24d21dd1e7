// SPDX-License-Identifier: Apache-2.0
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { systemClock } from '../../src/lib/clock.ts'
import { NftablesAgentClient } from '../../src/nftables-agent/agent-client.ts'
import type { AgentTable } from '../../src/nftables-agent/agent-protocol.ts'
import { run } from '../framework/netns/run-command.ts'

export const AGENT_PATH = join(import.meta.dirname, '../../build/native/nftables-agent')

/** Starts the nftables agent in a network namespace of its own, and a client for it. */
export function startIsolatedAgent(tables: readonly AgentTable[]) {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-nftables-agent-'))
  const socketPath = join(directory, 'socket')
  const child = spawn('unshare', ['--net', AGENT_PATH, `--socket=${socketPath}`], { stdio: 'ignore' })
  const client = new NftablesAgentClient({ socketPath, tables, clock: systemClock, onChange: () => {} })
  return {
    client,
    pid: child.pid ?? 0,
    runNft: (command: string) => run(['nsenter', `--net=/proc/${child.pid}/ns/net`, 'nft', command]),
    stop: () => {
      client.close()
      child.kill('SIGKILL')
      rmSync(directory, { recursive: true })
    },
  }
}
