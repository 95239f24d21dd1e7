// SPDX-License-Identifier: Apache-2.0
// The entry point of the CLI as a Node single executable application. The files of dist/cli/ and the code caches
// are embedded as assets. Node's `require` loads only built-in modules here, so this file loads the bundles itself.
'use strict'
const { getAsset } = require('node:sea')
const { setFlagsFromString } = require('node:v8')
const { Script } = require('node:vm')

const CODE_CACHES = { 'main.cjs': 'cli.cache', 'status.cjs': 'status.cache' }
const loaded = new Map()

function load(specifier) {
  if (!specifier.startsWith('./')) return require(specifier)

  if (!loaded.has(specifier)) {
    const name = specifier.slice(2)
    const source = `(function (exports, require, module, __filename, __dirname) {\n${getAsset(name, 'utf8')}\n})`
    const cachedData = name in CODE_CACHES ? new Uint8Array(getAsset(CODE_CACHES[name])) : undefined
    const script = new Script(source, { filename: `./cli/${name}`, lineOffset: -1, cachedData })

    const bundle = { exports: {} }
    script.runInThisContext()(bundle.exports, load, bundle, __filename, __dirname)
    loaded.set(specifier, bundle.exports)
  }
  return loaded.get(specifier)
}

// V8 rejects cached code that was compiled with other flags. The heap is already sized, so these can be reset.
setFlagsFromString('--min-semi-space-size=0 --max-semi-space-size=0')

// An explicit exit skips freeing the heap. All output has been written by then.
process.once('beforeExit', () => process.exit())

const entry = ['status', 'get'].includes(process.argv[2]) ? './status.cjs' : './main.cjs'

// The name of the program selects the plugin, its completion or `metallb`. krew starts the program through a link, and
// only argv0 has the name of that link.
void load(entry).runCli([process.execPath, process.argv0, ...process.argv.slice(2)])
