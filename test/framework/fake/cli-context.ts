// SPDX-License-Identifier: Apache-2.0
/**
 * Fake CommandContext for the CLI's commands.
 *
 *     const context = new FakeCommandContext()
 *     context.cluster.setLeader()
 *     context.cluster.api.put(NODES, { metadata: { name: 'node-1' } })
 *     assert.equal(await context.run(() => runDrain(context, 'node-1', options)), 0)
 *     assert.match(context.stdout, /is drained/)
 */
import assert from 'node:assert/strict'
import type { Cluster } from '../../../src/cli/cluster/cluster.ts'
import { describeError } from '../../../src/cli/cluster/describe-error.ts'
import { CONTROLLER_LEASE } from '../../../src/cli/cluster/installation.ts'
import type { CommandContext, CommandIo } from '../../../src/cli/command-context.ts'
import { EXIT_CODE } from '../../../src/cli/exit-codes-and-output.ts'
import { createTerminalLayout } from '../../../src/cli/terminal.ts'
import { LEASES } from '../../../src/kube/api-resources.ts'
import { OperationalError } from '../../../src/lib/errors.ts'
import { quoteShellArgument } from '../../../src/lib/shell-argument.ts'
import { escapeForTerminal } from '../../../src/lib/terminal-escape.ts'
import { SimClock } from './clock.ts'
import { MemoryKubeApi } from './memory-kube-api.ts'

const MAX_COMMAND_DURATION_MS = 3_600_000
/** A command may await real I/O, such as a file or a dynamic import, during which no timer is pending. */
const MAX_REAL_WAIT_MS = 30_000

export class FakeCluster implements Cluster {
  readonly api = new MemoryKubeApi()
  readonly contextName: string
  server: string
  certificateAuthority = ''
  objectNamespace = 'default'
  metallbNamespace = 'metallb-system'
  clockOffsetMs = 0
  readonly #clock: SimClock
  readonly #stopRenewing = new Map<string, () => void>()

  constructor(contextName: string, clock: SimClock) {
    this.contextName = contextName
    this.server = `https://${contextName}.example:6443`
    this.#clock = clock
  }

  readCertificateAuthority(): string {
    return this.certificateAuthority
  }

  getClockOffsetMs(): number {
    return this.clockOffsetMs
  }

  findMetallbNamespace(): Promise<string> {
    return Promise.resolve(this.metallbNamespace)
  }

  /** Lets a Pod hold a leader election Lease, and renew it until `stopLeader` is called. */
  setLeader({ pod = 'metallb-controller-0', lease = CONTROLLER_LEASE } = {}): void {
    const renew = (): void =>
      this.api.put(LEASES, {
        metadata: { namespace: this.metallbNamespace, name: lease },
        spec: {
          holderIdentity: `${pod}_0`,
          leaseDurationSeconds: 15,
          renewTime: new Date(this.#clock.wallMs()).toISOString(),
        },
      })

    renew()
    this.#stopRenewing.get(lease)?.()
    this.#stopRenewing.set(lease, this.api.intercept({ resource: LEASES.plural }, renew))
  }

  /** Lets a Lease expire at once. It still names its last holder. */
  stopLeader(lease = CONTROLLER_LEASE): void {
    this.#stopRenewing.get(lease)?.()
    const renewTime = new Date(this.#clock.wallMs() - 60_000).toISOString()
    this.api.patch(LEASES, { namespace: this.metallbNamespace, name: lease }, { spec: { renewTime } })
  }
}

export class FakeCommandContext implements CommandContext {
  readonly clock = new SimClock()
  /** The cluster of the current context, which is the first one. */
  readonly cluster: FakeCluster
  stdout = ''
  stderr = ''
  /** The texts passed to `showProgress`, without immediate repetitions. They are not part of `stderr`. */
  readonly progress: string[] = []
  readonly prompts: string[] = []
  /** The answer to every prompt. Null means that stdin is not a terminal. */
  answer: boolean | null = null
  readonly #clusters: ReadonlyMap<string, FakeCluster>
  #interrupted = new AbortController()

  readonly io: CommandIo = {
    print: (line) => {
      this.stdout += toLine(line)
    },
    write: (text) => {
      this.stdout += escapeForTerminal(text)
    },
    getLayout: () => createTerminalLayout({ hasColor: false }),
    writeStyled: (text) => this.io.write(text),
    clearScreen: () => {},
    warn: (line) => {
      this.stderr += toLine(line)
    },
    showProgress: (text) => {
      if (this.progress.at(-1) !== text) this.progress.push(text)
    },
    confirm: (prompt) => {
      this.prompts.push(prompt)
      return Promise.resolve(this.answer)
    },
  }

  constructor(contextNames: readonly [string, ...string[]] = ['test']) {
    this.#clusters = new Map(contextNames.map((name) => [name, new FakeCluster(name, this.clock)]))
    this.cluster = this.getCluster(contextNames[0])
  }

  getCluster(contextName: string): FakeCluster {
    const cluster = this.#clusters.get(contextName)
    if (cluster) return cluster

    const message = `the kubeconfig has no context ${JSON.stringify(contextName)}`
    throw new OperationalError({ code: 'badKubeConfig' }, message)
  }

  readonly connect = async (contextName = this.cluster.contextName): Promise<Cluster> =>
    await Promise.resolve(this.getCluster(contextName))

  readonly trapInterrupts = (): AbortSignal => this.#interrupted.signal

  readonly formatCommand = (...args: readonly string[]): string =>
    ['kubectl metallb', ...args.map(quoteShellArgument)].join(' ')

  /** Acts like Ctrl-C. Call it from `clock.after` or `api.onWrite` to interrupt a running command. */
  interrupt(): void {
    this.#interrupted.abort()
  }

  /**
   * Runs a command as the process would, advancing the clock until it ends, and returns its exit status. An
   * OperationalError is written to `stderr` and results in 2. Clears the output of the previous run first.
   */
  async run(command: (context: CommandContext) => Promise<number>): Promise<number> {
    this.stdout = ''
    this.stderr = ''
    this.progress.length = 0

    const state = { isDone: false }
    const outcome = Promise.allSettled([command(this)]).finally(() => {
      state.isDone = true
    })

    const deadlineMs = this.clock.monotonicMs() + MAX_COMMAND_DURATION_MS
    const realDeadlineMs = performance.now() + MAX_REAL_WAIT_MS
    await this.clock.advance(0)
    while (!state.isDone) {
      // The clock is not read during real I/O, because a test may advance it with each reading.
      const hasTimer = this.clock.pendingTimerCount > 0
      const isOverdue = (hasTimer && this.clock.monotonicMs() >= deadlineMs) || performance.now() >= realDeadlineMs
      assert(!isOverdue, 'the command did not end')

      await this.clock.step(hasTimer ? MAX_COMMAND_DURATION_MS : 0)
    }

    if (this.#interrupted.signal.aborted) this.#interrupted = new AbortController()
    const [result] = await outcome
    if (result.status === 'fulfilled') return result.value
    if (!(result.reason instanceof OperationalError)) throw result.reason

    this.io.warn(`error: ${describeError(result.reason)}`)
    return EXIT_CODE.fatal
  }
}

function toLine(text: string): string {
  return escapeForTerminal(`${text.replaceAll('\n', ' ')}\n`)
}
