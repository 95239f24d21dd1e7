// SPDX-License-Identifier: Apache-2.0
/**
 * Runs FRR as a test router: bgpd alone to inspect its RIB, with zebra to forward packets, and with bfdd for BFD. zebra
 * and bfdd always switch to the `frr` user, so that user owns the working directory.
 */
import { chmodSync, existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NetnsHost } from '../netns/netns-host.ts'
import { run } from '../netns/run-command.ts'
import { renderFrrBfdConfig, renderFrrBgpConfig } from './frr-config.ts'
import { parseFrrRoutes, parseFrrSession } from './frr-output.ts'
import type { ReceivedRoute, RouterConfig, RouterLocation, RouterSessionState, TestRouter } from './router.ts'
import { RouterProcessGroup } from './router-processes.ts'

/** Directory of FRR's daemons. `tools/third-party/unpack-debian newest` selects its own. */
export const FRR_DAEMON_DIRECTORY = process.env['METALLB_FRR_DAEMONS'] ?? '/usr/lib/frr'

/**
 * A daemon beside bgpd. FRR 10 needs mgmtd to configure interfaces, and FRR 8 does without it. Its sockets have fixed
 * paths, so only one router of a sandbox may have it.
 */
export type ExtraDaemon = 'zebra' | 'bfdd' | 'mgmtd'

/**
 * Reports whether FRR lets a neighbor in a `bgp listen range` return from a graceful restart. FRR 8.4 does. FRR 10.7
 * closes that neighbor's connections until the restart time has expired.
 */
export async function supportsRestartInListenRange(): Promise<boolean> {
  const banner = await run([join(FRR_DAEMON_DIRECTORY, 'bgpd'), '--version'])
  const majorVersion = Number(/\d+/.exec(banner)?.[0])
  return majorVersion < 10
}

export class FrrRouter implements TestRouter {
  readonly kind = 'frr'
  readonly name: string
  readonly host: NetnsHost
  readonly #directory: string
  readonly #processes: RouterProcessGroup
  readonly #extraDaemons: readonly ExtraDaemon[]

  /** `extraDaemons` run in addition to bgpd. bfdd also requires zebra. */
  constructor(location: RouterLocation, extraDaemons: readonly ExtraDaemon[] = []) {
    this.name = location.name
    this.host = location.host
    this.#directory = location.directory
    this.#extraDaemons = extraDaemons
    this.#processes = new RouterProcessGroup(location)
  }

  async start(config: RouterConfig): Promise<void> {
    writeFileSync(join(this.#directory, 'bgpd.conf'), renderFrrBgpConfig(config))
    writeFileSync(join(this.#directory, 'bfdd.conf'), renderFrrBfdConfig(config))
    await this.#startDaemons()
  }

  /** Starts FRR with the given content of the integrated frr.conf, as Debian's service does. */
  async startWithConfigText(configuration: string): Promise<void> {
    for (const file of ['bgpd.conf', 'bfdd.conf']) writeFileSync(join(this.#directory, file), '')
    writeFileSync(join(this.#directory, 'frr.conf'), configuration)
    await this.#startDaemons()
    await this.host.run(['vtysh', '--config_dir', this.#directory, '--vty_socket', this.#directory, '-b'])
  }

  async #startDaemons(): Promise<void> {
    const path = (file: string): string => join(this.#directory, file)
    for (const file of ['vtysh.conf', 'zebra.conf']) writeFileSync(path(file), 'log timestamp precision 3\n')

    const shared = ['--vty_socket', this.#directory, '-z', path('zserv.api'), '-P', '0', '--log', 'stdout']
    const startDaemon = (name: string, ...flags: readonly string[]): void => {
      const configFlags = name === 'mgmtd' ? [] : ['-f', path(`${name}.conf`)]
      const fileFlags = [...configFlags, '-i', path(`${name}.pid`)]
      this.#processes.start(name, [`${FRR_DAEMON_DIRECTORY}/${name}`, ...shared, ...fileFlags, ...flags])
    }

    if (this.#extraDaemons.length > 0) {
      chmodSync(this.#directory, 0o755)
      await run(['chown', 'frr:frr', this.#directory])
    }

    if (this.#extraDaemons.includes('mgmtd') && existsSync(join(FRR_DAEMON_DIRECTORY, 'mgmtd'))) {
      startDaemon('mgmtd')
      await this.#processes.waitUntilResponsive(() => this.#runVtysh('mgmtd', 'show version'))
    }

    if (this.#extraDaemons.includes('zebra')) {
      startDaemon('zebra')
      await this.#processes.waitUntilResponsive(() => this.#runVtysh('zebra', 'show version'))
    }

    if (this.#extraDaemons.includes('bfdd')) {
      startDaemon('bfdd')
      await this.#processes.waitUntilResponsive(() => this.#runVtysh('bfdd', 'show version'))
    }

    // -S keeps bgpd running as root, so that tests that only inspect its RIB do not need the `frr` user.
    startDaemon('bgpd', '-S', ...(this.#extraDaemons.includes('zebra') ? [] : ['-n', '-Z']))
    await this.#processes.waitUntilResponsive(() => this.#runVtysh('bgpd', 'show bgp summary json'))
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.#processes.stop(signal)
  }

  signal(signal: NodeJS.Signals): void {
    this.#processes.signal(signal)
  }

  async listRoutes(): Promise<readonly ReceivedRoute[]> {
    const routesByFamily = await Promise.all(
      ['ipv4', 'ipv6'].map(async (family) =>
        parseFrrRoutes(await this.runCommand(`show bgp ${family} unicast json detail`)),
      ),
    )
    return routesByFamily.flat()
  }

  async getSession(address: string): Promise<RouterSessionState> {
    return parseFrrSession(await this.runCommand(`show bgp neighbors ${address} json`), address)
  }

  /** Runs vtysh commands, one per line, against bgpd. */
  async runCommand(text: string): Promise<string> {
    return await this.#runVtysh('bgpd', ...text.split('\n'))
  }

  /** Runs vtysh commands, one per line, against zebra or bfdd. */
  async runDaemonCommand(daemon: ExtraDaemon, text: string): Promise<string> {
    return await this.#runVtysh(daemon, ...text.split('\n'))
  }

  async refresh(address: string): Promise<void> {
    await this.runCommand(`clear bgp ${address} soft in`)
  }

  readLog(daemon: 'bgpd' | ExtraDaemon = 'bgpd'): string {
    return this.#processes.readLog(daemon)
  }

  describe(): string {
    return this.#processes.describe()
  }

  async #runVtysh(daemon: string, ...lines: readonly string[]): Promise<string> {
    const pathFlags = ['--config_dir', this.#directory, '--vty_socket', this.#directory]
    return await this.host.run(['vtysh', ...pathFlags, '-d', daemon, ...lines.flatMap((line) => ['-c', line])])
  }
}
