// A log on one host for the tests of advised commands. It is not in the default place, so a command that loses its flags fails.

import fs from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, vi } from 'vitest'
import { type OpenOptions, type TopicOptions, Walrus } from 'walrus-log'
import { valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { walrusIn } from '../../packages/command/test/support/walrus-command.js'
import { until } from '../../packages/core/test/support/waiting.js'

export const PLACE = '--dir logs --namespace shop'
export const TRIPS = ['first trip', 'second trip', 'third trip']

export function createShop() {
  const cwd = temporaryDirectory()
  const warnings: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((warning) => void warnings.push(String(warning)))
  onTestFinished(() => spy.mockRestore())
  const open = async (options: OpenOptions = {}): Promise<Walrus> => {
    const log = await Walrus.open(path.join(cwd, 'logs'), { namespace: 'shop', writers: 'inline', ...options })
    onTestFinished(() => log.close())
    return log
  }
  /** Resolves to the output. */
  async function run(line: string, code = 0): Promise<string> {
    const { stdout, stderr, ...result } = await walrusIn(cwd, {}, line.split(' ').slice(1))
    expect(result.code, `${line}\n${stdout}${stderr}`).toBe(code)
    return stdout + stderr
  }
  return {
    cwd,
    open,
    run,
    /** Resolves to the warnings, once one of them has this text. */
    warned: (text: string) => until(() => warnings.join().includes(text)).then(() => warnings.join('\n')),
    /** Puts each trip into a segment of its own. */
    async writeTrips(options: TopicOptions = {}): Promise<void> {
      await using log = await open()
      const trips = await log.topic('trips', { codec: 'utf8', segmentEntries: 1, ...options })
      for (const trip of TRIPS) await trips.append(trip, { key: trip })
    },
    damage(topic: string, value: string): void {
      const folder = path.join(cwd, 'logs/shop', topic, '0')
      const files = fs.readdirSync(folder).map((name) => path.join(folder, name))
      const file = files.find((each) => each.endsWith('.log') && fs.readFileSync(each).includes(value))!
      const descriptor = fs.openSync(file, 'r+')
      fs.writeSync(descriptor, '#', fs.readFileSync(file).indexOf(value))
      fs.closeSync(descriptor)
    },
    /** Runs an advised `verify`, and then the repair that it advises in turn. */
    async repair(verify: string): Promise<void> {
      const [, repair] = /'(--repair skip)'/.exec(await run(verify, 1))!
      const check = verify.replace(` ${repair}`, '')
      if (check === verify) await run(`${verify} ${repair}`, 1)
      await run(check)
    },
    async expectTrips(kept: string[]): Promise<void> {
      await using log = await open()
      const trips = await log.topic('trips')
      await trips.append('new trip', { key: 'new' })
      expect(await valuesOf(trips)).toEqual([...kept, 'new trip'])
    },
  }
}
