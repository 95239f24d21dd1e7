// SPDX-License-Identifier: Apache-2.0
// The entry point of the CLI as a Node single executable application. The files of dist/cli/ are embedded as assets,
// and Node's `require` loads only built-in modules here, so this file loads the bundles itself.
'use strict'
const { getAsset } = require('node:sea')
const { compileFunction } = require('node:vm')

const loaded = new Map()

function load(specifier) {
  if (!specifier.startsWith('./')) return require(specifier)

  if (!loaded.has(specifier)) {
    const bundle = { exports: {} }
    const parameters = ['exports', 'require', 'module', '__filename', '__dirname']
    const run = compileFunction(getAsset(specifier.slice(2), 'utf8'), parameters, { filename: specifier })
    run(bundle.exports, load, bundle, __filename, __dirname)
    loaded.set(specifier, bundle.exports)
  }
  return loaded.get(specifier)
}

// The name of the program selects the plugin, its completion or `metallb`. krew starts the program through a link, and
// only argv0 has the name of that link.
void load('./main.cjs').runCli([process.execPath, process.argv0, ...process.argv.slice(2)])
