// Installs the packed package into a copy of a project in `toolchains/`, and runs that project's scripts.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { prepare, readJson, root } from '../prepare.mjs'

const NO_TELEMETRY = {
  DO_NOT_TRACK: '1',
  DENO_NO_UPDATE_CHECK: '1',
  NEXT_TELEMETRY_DISABLED: '1',
  NO_UPDATE_NOTIFIER: '1',
  OTEL_LOGS_EXPORTER: 'none',
  OTEL_METRICS_EXPORTER: 'none',
  OTEL_NODE_RESOURCE_DETECTORS: 'none',
  OTEL_TRACES_EXPORTER: 'console',
  PM2_DISABLE_VERSION_CHECK: '1',
  PM2_DISCRETE_MODE: '1',
}

const npm = (cwd: string, ...args: string[]) =>
  promisify(execFile)('npm', [...args, '--loglevel=error', '--no-update-notifier'], {
    cwd,
    env: { ...process.env, ...NO_TELEMETRY },
  })

/** Returns the path of the tarball. */
export async function pack(directory: string): Promise<string> {
  await prepare({ withTypes: true })
  const { stdout } = await npm(root, 'pack', '--ignore-scripts', '--pack-destination', directory)
  return join(directory, stdout.trim().split('\n').at(-1)!)
}

export interface RunOptions {
  env?: Record<string, string>
  cwd?: string
}

export class Project {
  readonly directory = temporaryDirectory()

  /** `shared` lists the files from `toolchains/shared` that the project uses. */
  static async install(name: string, tarball: string, shared: string[]): Promise<Project> {
    const project = new Project()
    const { directory } = project
    for (const file of shared) cpSync(join(root, 'toolchains/shared', file), join(directory, file), { recursive: true })
    cpSync(join(root, 'toolchains', name), directory, { recursive: true })
    await npm(directory, 'install', '--no-audit', '--no-fund', '--no-package-lock', '--prefer-offline', tarball)
    return project
  }

  /** `script` is a `package.json` script name with optional arguments, or a shell command. The process is killed when the test ends. */
  start(script: string, { env, cwd = this.directory }: RunOptions = {}) {
    const { scripts } = readJson(join(this.directory, 'package.json'))
    const command = script.replace(/^\S+/, (name) => scripts[name] ?? name)
    const folders = [dirname(process.execPath), join(this.directory, 'node_modules/.bin')]
    const inherited = Object.entries(process.env).filter(
      ([name]) => !/^(VITEST|NODE_ENV$|TEST$|OTEL_|WALRUS_DATA_DIR$)/.test(name),
    )
    const PATH = [...folders, process.env['PATH']].join(delimiter)
    const child = spawn('sh', ['-c', `exec env ${command}`], {
      cwd,
      env: { ...Object.fromEntries(inherited), ...NO_TELEMETRY, NO_COLOR: '1', PATH, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    })
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text))
    const ended = once(child, 'close').then(([code]) => ({ code: code as number | null, output }))
    const kill = async (): Promise<void> => {
      try {
        process.kill(-child.pid!, 'SIGKILL')
      } catch {
        // The process has already exited.
      }
      await ended
    }
    onTestFinished(kill)
    return { child, ended, kill, output: () => output }
  }

  /** Resolves to the output, once the script has succeeded. */
  async run(script: string, options?: RunOptions): Promise<string> {
    const { code, output } = await this.start(script, options).ended
    expect(code, output).toBe(0)
    return output
  }

  write(file: string, text: string): void {
    writeFileSync(join(this.directory, file), text)
  }

  edit(file: string, from: string, to: string): void {
    const path = join(this.directory, file)
    const text = readFileSync(path, 'utf8')
    expect(text).toContain(from)
    writeFileSync(path, text.replace(from, to))
  }
}
