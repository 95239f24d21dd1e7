// SPDX-License-Identifier: Apache-2.0
/** Counts how often the nftables agent makes the kernel run modprobe. It must run before anything loads nf_tables. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { systemClock as clock } from '../../../src/lib/clock.ts'
import { NftablesAgentClient } from '../../../src/nftables-agent/agent-client.ts'
import { mention } from '../../framework/mention.ts'

const AGENT_BINARY = join(import.meta.dirname, '../../../build/native/nftables-agent')
const MODPROBE_SYSCTL = '/proc/sys/kernel/modprobe'
/** The kernel tries two aliases for each IP family. */
const MAX_RUNS_PER_ATTEMPT = 4

/** Makes modprobe fail for the aliases that match a shell pattern, and returns a function that counts these runs. */
function hideModules(pattern: string): () => number {
  // The kernel runs it in the initramfs of tools/test/run-in-qemu, where this file system is /host.
  const script = `#!/busybox sh\ncase $3 in ${pattern}) echo >>/host/run/failures; exit 1 ;; esac\nexec /modprobe "$@"\n`
  writeFileSync('/run/modprobe', script, { mode: 0o755 })
  writeFileSync('/run/failures', '')
  writeFileSync(MODPROBE_SYSCTL, '/host/run/modprobe')
  return () => readFileSync('/run/failures').length
}

const CASES = [
  { module: 'nf_tables', pattern: 'nfnetlink-subsys-10', remediation: mention('EPROTONOSUPPORT', 'module nf_tables') },
  // The script `run` blocks dup, so the table has only its reject rules.
  { module: 'nft_reject', pattern: 'nft-expr*reject', remediation: mention('ENOENT', 'kernel modules') },
]
for (const { module, pattern, remediation } of CASES) {
  test(`without ${module}, the nftables agent backs off although its entries keep changing`, async (t) => {
    const countRuns = hideModules(pattern)
    const socketPath = `/run/${module}.sock`
    const agent = spawn(AGENT_BINARY, [`--socket=${socketPath}`], { stdio: 'ignore' })
    const client = new NftablesAgentClient({ socketPath, tables: ['forwarding'], clock, onChange() {} })
    t.after(() => {
      client.close()
      agent.kill('SIGKILL')
      writeFileSync(MODPROBE_SYSCTL, '/modprobe')
    })
    client.start()
    let firstRuns: number | undefined
    for (let bits = 1n; bits <= 15n; bits++) {
      client.set('default/web', {
        forwards: [],
        rejects: (['ipv4', 'ipv6'] as const).map((family) => ({ family, bits })),
      })
      await client.waitUntilWritten()
      firstRuns ??= countRuns()
      await sleep(1000)
    }
    t.diagnostic(`${countRuns()} runs of modprobe, ${firstRuns} of them in the first attempt`)
    // The first attempt asks again after each other module that it loads. In a slow emulator, a second one may be due.
    assert.ok(firstRuns && countRuns() - firstRuns <= MAX_RUNS_PER_ATTEMPT)
    assert.match(JSON.stringify(client.state), remediation)
  })
}
