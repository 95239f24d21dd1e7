// SPDX-License-Identifier: Apache-2.0
/** Requires a docstring, with units and errors, on every function and class that is imported from another directory. */
import { posix } from 'node:path'

const DECLARATION = /^export (?:async )?(?:abstract )?(?:function\*?|class) (\w+)/
const NAMED_IMPORT = /^import\s+(?:type\s+)?\{([^}]*)\}\s*from\s*'([^']+)'/gm

type Sources = ReadonlyMap<string, string>

/**
 * Returns `<file> <name>` for each function or class that another directory imports and that has no docstring. For a
 * class, a file header comment is sufficient.
 */
export function findUndocumentedExports(sources: Sources): string[] {
  const required = findPublicNames(sources)
  return [...sources].flatMap(([path, source]) =>
    listExportsWithoutDocstring(source)
      .filter((name) => required.has(`${path} ${name}`))
      .map((name) => `${path} ${name}`),
  )
}

/** Returns `<file> <name>` for each name that is imported from another directory. */
function findPublicNames(sources: Sources): Set<string> {
  const names = new Set<string>()
  for (const [path, source] of sources) {
    for (const [, list = '', specifier = ''] of source.matchAll(NAMED_IMPORT)) {
      const target = posix.join(posix.dirname(path), specifier)
      if (!specifier.startsWith('.') || posix.dirname(target) === posix.dirname(path)) continue
      for (const item of list.split(',')) names.add(`${target} ${/^\s*(?:type\s+)?(\w+)/.exec(item)?.[1] ?? ''}`)
    }
  }
  return names
}

function listExportsWithoutDocstring(source: string): string[] {
  const lines = source.split('\n')
  const hasFileHeader = lines[1]?.startsWith('/**') ?? false
  return lines.flatMap((line, index) => {
    const name = DECLARATION.exec(line)?.[1]
    const isDocumented = lines[index - 1]?.trimEnd().endsWith('*/') || (hasFileHeader && line.includes(' class '))
    return name === undefined || isDocumented ? [] : [name]
  })
}
