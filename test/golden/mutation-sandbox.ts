// SPDX-License-Identifier: Apache-2.0
/**
 * Mutation testing: applies one mutant at a time to a temporary copy of the sources and runs golden cases against it.
 */
import { execFile } from 'node:child_process'
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Mutant } from './behavior-rule.ts'

const ROOT = join(import.meta.dirname, '../..')
const COPIED_PATHS = ['src', 'test/golden', 'package.json']
/** Time limit in milliseconds for one run, because a mutant can cause an infinite loop. */
const TIMEOUT_MS = 20_000

/**
 * Returns the source with the mutant applied. Throws if the mutant's search text does not occur exactly once, which
 * means that the mutant is out of date.
 */
export function applyMutant(source: string, { file, find, replace }: Mutant): string {
  const [before, after, ...more] = source.split(find)
  if (before === undefined || after === undefined || more.length > 0) {
    throw new Error(
      `${file} contains the mutant's search text ${more.length + (after === undefined ? 0 : 1)} times, not once: ${find}`,
    )
  }
  return before + replace + after
}

/** A temporary copy of the source tree for mutation testing, made by `create`. It can run only one mutant at a time. */
export class MutationSandbox {
  readonly #root: string

  constructor(root: string) {
    this.#root = root
  }

  static async create(): Promise<MutationSandbox> {
    const root = await mkdtemp(join(tmpdir(), 'metallb-mutants-'))
    for (const path of COPIED_PATHS) await cp(join(ROOT, path), join(root, path), { recursive: true })
    await symlink(join(ROOT, 'node_modules'), join(root, 'node_modules'))
    return new MutationSandbox(root)
  }

  /**
   * Applies the mutant and returns the name of the first golden case that fails, or null if the mutant survives all of
   * them.
   */
  async findKillingCase(mutant: Mutant, caseNames: readonly string[]): Promise<string | null> {
    const path = join(this.#root, mutant.file)
    const source = await readFile(path, 'utf8')
    await writeFile(path, applyMutant(source, mutant))
    try {
      const tokens = (await this.#runCases(caseNames)).trim().split(' ')
      return tokens[0] === 'caught' ? (tokens[1] ?? '') : null
    } finally {
      await writeFile(path, source)
    }
  }

  /** Runs the golden cases in a child process and returns its output. A timeout is reported as a caught mutant. */
  async #runCases(caseNames: readonly string[]): Promise<string> {
    const runner = join(this.#root, 'test/golden/run-golden-cases.ts')
    // The compile cache is keyed by content, so only the mutated file is recompiled.
    const env = { ...process.env, NODE_COMPILE_CACHE: join(this.#root, 'compiled') }
    try {
      return (await promisify(execFile)(process.execPath, [runner, ...caseNames], { timeout: TIMEOUT_MS, env })).stdout
    } catch (thrown) {
      if (thrown instanceof Error && 'killed' in thrown && thrown.killed === true) return `caught ${caseNames[0] ?? ''}`
      throw thrown
    }
  }

  async close(): Promise<void> {
    await rm(this.#root, { recursive: true, force: true })
  }
}
