// SPDX-License-Identifier: Apache-2.0
// Starts the CLI from the sources that npm has installed from a Git URL (docs/dev/design/build.md#installing-from-git).
// Node refuses to run TypeScript below node_modules, so this file strips the types itself.
import { readFileSync } from 'node:fs'
import { registerHooks, stripTypeScriptTypes } from 'node:module'

// Node would print a warning that stripTypeScriptTypes is experimental. The version of Node is pinned.
process.removeAllListeners('warning')

registerHooks({
  load(url, context, loadAsUsual) {
    if (!url.endsWith('.ts')) return loadAsUsual(url, context)

    const source = stripTypeScriptTypes(readFileSync(new URL(url), 'utf8'))
    return { format: 'module', source, shortCircuit: true }
  },
})

// With a literal path, the linter would apply the sources' types to all other JavaScript files.
const { runCli } = await import(import.meta.resolve('../src/cli/main.ts'))
await runCli(process.argv)
