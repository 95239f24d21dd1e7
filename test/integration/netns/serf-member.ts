// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a serf agent as a third-party member of the speakers' memberlist. serf is a thin layer over
 * hashicorp/memberlist.
 */
import { join } from 'node:path'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import type { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil } from '../../framework/netns/poll.ts'

const ROOT = join(import.meta.dirname, '../../..')
const VERSION_HOOK = join(import.meta.dirname, 'serf-version-hook.ts')

/** Command that starts `metallb` with protocol versions that serf accepts. */
export const SERF_COMPATIBLE_LAUNCHER: readonly string[] = [
  process.execPath,
  '--import',
  VERSION_HOOK,
  join(ROOT, 'src/main.ts'),
]

export class SerfMemberProcess {
  readonly program: LoggedProcess
  readonly #fixture: FailoverFixture
  readonly #node: string

  /**
   * Starts the agent under the node's name. It stays alone until a speaker joins it. `key` is the 32-byte gossip
   * encryption key.
   */
  constructor(fixture: FailoverFixture, node: string, key?: Uint8Array) {
    this.#fixture = fixture
    this.#node = node
    const { address } = fixture.host(node).config
    const encrypt = key ? [`-encrypt=${Buffer.from(key).toString('base64')}`] : []
    const command = ['serf', 'agent', `-node=${node}`, `-bind=${address}:7946`, '-log-level=debug', ...encrypt]
    this.program = fixture.startProcess(node, `serf-${node}`, command)
  }

  /** Returns each member's status as serf sees it: `alive`, `failed` or `left`. */
  async members(): Promise<ReadonlyMap<string, string>> {
    const text = await this.#fixture.host(this.#node).run(['serf', 'members', '-format=json'])
    const { members }: { members: { name: string; status: string }[] } = JSON.parse(text)
    return new Map(members.map(({ name, status }) => [name, status]))
  }

  /** Waits until serf reports the member with the given status. */
  async waitForStatus(name: string, status: string, timeoutMs: number): Promise<void> {
    let latest: ReadonlyMap<string, string> = new Map()
    await pollUntil(
      async () => {
        latest = await this.members()
        return latest.get(name) === status ? true : undefined
      },
      () =>
        `serf should see ${name} as ${status}, and it sees ${JSON.stringify([...latest])}. ${this.program.describe()}`,
      timeoutMs,
    )
  }
}
