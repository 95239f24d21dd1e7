// SPDX-License-Identifier: Apache-2.0
// code-cache.cjs DIRECTORY (called by tools/build/compile-bundle) compiles the bundles in DIRECTORY as start.cjs does,
// and writes the results to metallb.cache and cli.cache there.
'use strict'
const { writeFileSync } = require('node:fs')
const { join, resolve } = require('node:path')
const { setFlagsFromString } = require('node:v8')
const vm = require('node:vm')

const directory = resolve(process.argv[2])

// V8 accepts cached code only in a process that has the same flags. The flags from tools/build/compile-bundle have
// already had their effect, so they are reset.
for (const flag of process.execArgv) setFlagsFromString(flag.replace(/=.*/, '=0'))

// Replace vm.Script, so that start.cjs writes the code cache of each bundle instead of running the bundle.
const caches = ['metallb.cache', 'cli.cache']
vm.Script = class extends vm.Script {
  runInThisContext() {
    writeFileSync(join(directory, caches.shift()), this.createCachedData())
    // In place of the daemons' bundle, only load the CLI's bundle.
    return (_exports, load) => {
      if (caches.length > 0) load('./cli/main.cjs')
    }
  }
}

require(join(directory, 'start.cjs'))
