import fs from 'node:fs'
import { program } from './program.js'

const PRELUDE = `
  import { spawn } from 'node:child_process'
  import fs from 'node:fs'
  import { createRequire } from 'node:module'
  const note = (line) => fs.appendFileSync(new URL('./notes', import.meta.url), line + '\\n')
  const hasGo = () => fs.existsSync(new URL('./go', import.meta.url))`

/** Code that starts work, which notes `ended` some time after `go`. A timer would keep its thread open for ever. */
export const LEFT_WORK: Record<string, string> = {
  'its child process': `
    const child = spawn(process.execPath, ['-e', 'process.stdin.resume()']).on('exit', () => note('ended'))
    setInterval(() => hasGo() && child.stdin.end(), 5)`,
  "an addon's work": `
    createRequire(import.meta.url).cache['/addon.node'] = {}
    const timer = setInterval(() => {
      if (!hasGo()) return
      clearInterval(timer)
      import('node:crypto').then(({ pbkdf2 }) => pbkdf2('a', 'b', 10_000, 8, 'sha256', () => note('ended')))
    }, 5)`,
}

/** A user's module that can call `note(line)`, and `hasGo()` to see whether the test has called `go`. */
export function notingProgram(source: string): { url: URL; notes(): string[]; go(): void } {
  const url = program({ 'module.js': `${PRELUDE}\n${source}`, notes: '' })
  return {
    url: url('module.js'),
    notes: () => fs.readFileSync(url('notes'), 'utf8').split('\n').slice(0, -1),
    go: () => fs.writeFileSync(url('go'), ''),
  }
}
