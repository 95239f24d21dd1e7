// SPDX-License-Identifier: Apache-2.0
/** Finds the test file that covers each code block of a guide, by the block number at the start of the test titles. */
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Place } from './guide-blocks.ts'

const ROOT = join(import.meta.dirname, '../..')
/** Glob pattern of the test files of each kind. */
const FILES = {
  here: 'test/cluster/guides-*-cases.ts',
  wire: 'test/cluster/routers-*-cases.ts',
  whole: 'test/cluster-whole/{chart,guides}-cases.ts',
} as const
export type Kind = keyof typeof FILES
export const KINDS: readonly Kind[] = ['here', 'wire', 'whole']

/** Returns the block numbers with which the test titles in a file start. */
function idsIn(file: string): string[] {
  const titles = readFileSync(join(ROOT, file), 'utf8').matchAll(/^\s*test\([`'"](\d[^:]*): /gm)
  return [...titles].flatMap(([, ids = '']) => ids.split(', '))
}

function tested(kind: Kind): ReadonlyMap<string, string> {
  const files = globSync(FILES[kind], { cwd: ROOT }).toSorted()
  return new Map(files.flatMap((file) => idsIn(file).map((id) => [id, file])))
}

/** Maps each kind of test and block number to the file that covers the block, relative to the project root. */
export const SHOWN: Readonly<Record<Kind, ReadonlyMap<string, string>>> = {
  here: tested('here'),
  wire: tested('wire'),
  whole: tested('whole'),
}

/** Returns the test file that covers a guide's code block at this location, or null if there is none. */
export function fileOf(id: string, place: Place): string | null {
  if (typeof place === 'string') return SHOWN[place].get(id) ?? null
  return 'file' in place ? place.file : null
}
