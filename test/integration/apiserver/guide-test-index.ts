// SPDX-License-Identifier: Apache-2.0
/** Finds the test file that covers each code block of a guide, by the block number at the start of the test titles. */
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { GuideTestLocation } from './guide-test-locations.ts'

const ROOT = join(import.meta.dirname, '../../..')
/** Glob pattern of the test files of each kind. */
const FILES = {
  apiserver: 'test/integration/apiserver/guides-*.long.test.ts',
  routers: 'test/integration/apiserver/routers-*-cases.ts',
  e2e: 'test/e2e/{chart,guides}.long.test.ts',
} as const
export type GuideTestKind = keyof typeof FILES
export const GUIDE_TEST_KINDS: readonly GuideTestKind[] = ['apiserver', 'routers', 'e2e']

/** Returns the block numbers with which the test titles in a file start. */
function readBlockIds(file: string): string[] {
  const titles = readFileSync(join(ROOT, file), 'utf8').matchAll(/^\s*test\([`'"](\d[^:]*): /gm)
  return [...titles].flatMap(([, ids = '']) => ids.split(', '))
}

function indexTestedBlocks(kind: GuideTestKind): ReadonlyMap<string, string> {
  const files = globSync(FILES[kind], { cwd: ROOT }).toSorted()
  return new Map(files.flatMap((file) => readBlockIds(file).map((id) => [id, file])))
}

/** Maps each kind of test and block number to the file that covers the block, relative to the project root. */
export const TEST_FILE_BY_GUIDE_BLOCK: Readonly<Record<GuideTestKind, ReadonlyMap<string, string>>> = {
  apiserver: indexTestedBlocks('apiserver'),
  routers: indexTestedBlocks('routers'),
  e2e: indexTestedBlocks('e2e'),
}

/** Returns the test file that covers a guide's code block at this location, or null if there is none. */
export function findGuideTestFile(id: string, location: GuideTestLocation): string | null {
  if (typeof location === 'string') return TEST_FILE_BY_GUIDE_BLOCK[location].get(id) ?? null
  return 'file' in location ? location.file : null
}
