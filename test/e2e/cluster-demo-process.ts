// SPDX-License-Identifier: Apache-2.0
/** Runs `make cluster-demo` as a child process, the way a user runs it. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, globSync, readdirSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { waitUntil } from '../framework/netns/poll.ts'
import { getRunId } from '../framework/netns/run-directory.ts'

const ROOT = join(import.meta.dirname, '../..')
const CGROUPS = '/sys/fs/cgroup'
const TIMEOUT_MS = 120_000
/** Machine-wide sysctls that a kubelet tends to change. */
const KERNEL_SYSCTLS = ['vm/overcommit_memory', 'kernel/panic', 'kernel/panic_on_oops', 'kernel/keys/root_maxkeys']

/** Builds the images and Helm, which `make cluster-demo` does first. */
before(() => execFileSync('sh', ['-c', 'make image && tools/third-party/build-helm'], { cwd: ROOT, stdio: 'pipe' }))

/** A running e2e cluster demo: its process, its output, and checks for leftovers. */
export class ClusterDemoProcess {
  readonly child: ChildProcess
  output = ''

  constructor(...flags: readonly string[]) {
    const script = join(ROOT, 'demo/cluster/demo.ts')
    this.child = spawn(process.execPath, [script, ...flags], { stdio: ['ignore', 'pipe', 'pipe'] })
    running.add(this.child)
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream?.setEncoding('utf8').on('data', (text: string) => (this.output += text))
    }
  }

  get id(): string {
    return getRunId(this.child.pid)
  }

  /** Waits for the demo to exit and returns its exit code, or null if a signal terminated it. */
  async waitForExit(): Promise<number | null> {
    if (this.child.exitCode === null && this.child.signalCode === null) await once(this.child, 'close')
    running.delete(this.child)
    return this.child.exitCode
  }

  async waitForOutput(pattern: RegExp): Promise<void> {
    await waitFor(`the demo prints ${pattern}`, () => {
      assert.equal(this.child.exitCode, null, this.output)
      return pattern.test(this.output)
    })
  }

  /**
   * Returns the PIDs of the sandbox's remaining processes. All of them inherit the name of its directory in their
   * environment.
   */
  listProcesses(): string[] {
    const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
    return pids.filter((pid) => readFileOrEmpty(`/proc/${pid}/environ`).includes(this.id))
  }

  listCgroups(): string[] {
    const parents = [CGROUPS, ...readdirSync(CGROUPS).map((name) => join(CGROUPS, name))]
    return parents.map((parent) => join(parent, this.id)).filter((folder) => existsSync(folder))
  }

  assertCleanedUp(): void {
    assert.deepEqual(this.listProcesses(), [], 'processes were not cleaned up')
    assert.deepEqual(this.listCgroups(), [], 'cgroups were not cleaned up')
    assert.deepEqual(listContainerCgroups(), CONTAINERS_BEFORE, 'container cgroups were not cleaned up')
    assert.ok(!existsSync(join(tmpdir(), this.id)), "the demo's directory was not cleaned up")
    assert.ok(!readFileSync('/proc/self/mounts', 'utf8').includes(this.id), 'mounts were not cleaned up')
    assert.deepEqual(readSysctls(), SYSCTLS_BEFORE, "the machine's sysctls have changed")
  }
}

const running = new Set<ChildProcess>()
after(() => {
  for (const child of running) child.kill('SIGKILL')
})

const SYSCTLS_BEFORE = readSysctls()
const CONTAINERS_BEFORE = listContainerCgroups()

function readSysctls(): string[] {
  return KERNEL_SYSCTLS.map((name) => readFileSync(join('/proc/sys', name), 'utf8'))
}

/** Returns the cgroups that containerd creates for containers outside a node's cgroup. */
function listContainerCgroups(): string[] {
  return globSync('{,*/}k8s.io/*', { cwd: CGROUPS })
}

/** Returns a file's content, or '' on error, because a process can exit while its /proc entry is read. */
function readFileOrEmpty(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}

export async function waitFor(description: string, condition: () => boolean): Promise<void> {
  await waitUntil(condition, description, { timeoutMs: TIMEOUT_MS, intervalMs: 50 })
}
