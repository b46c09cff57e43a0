import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test, vi } from 'vitest'
import { FailureWarnings } from '#core/failure-warnings.js'
import { processWarning } from '#core/process-warning.js'

test('a warning escapes control characters, and keeps its lines', () => {
  const emitted = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => emitted.mockRestore())
  processWarning('no coupon \x1b[2J\u202e\n  at expire', 'WALRUS_TEST')
  new FailureWarnings().warn('actor', 'it failed', new Error('\x07'))
  expect(emitted.mock.calls).toEqual([
    ['no coupon \\u001b[2J\\u202e\n  at expire', { code: 'WALRUS_TEST' }],
    ['it failed: \\u0007', { code: 'WALRUS_FAILURE' }],
  ])
})

test('only processWarning calls process.emitWarning', () => {
  const packages = fileURLToPath(new URL('../..', import.meta.url))
  const callers = readdirSync(packages)
    .flatMap((name) =>
      readdirSync(join(packages, name, 'src'), { recursive: true, encoding: 'utf8' }).map((path) =>
        join(name, 'src', path),
      ),
    )
    .filter((path) => path.endsWith('.ts') && readFileSync(join(packages, path), 'utf8').includes('.emitWarning('))
  expect(callers).toEqual([join('core', 'src', 'process-warning.ts')])
})
