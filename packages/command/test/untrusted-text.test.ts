import { PassThrough } from 'node:stream'
import { expect, onTestFinished, test, vi } from 'vitest'
import { parseBefore } from '#command/options/option-values.js'
import { Output } from '#command/output/output.js'

const HOSTILE = 'g\x1b]0;x\x07\x9b2J\u202e\r'
const ESCAPED = String.raw`g\u001b]0;x\u0007\u009b2J\u202e\u000d`

function output(isTTY: boolean): { out: Output; written: () => string } {
  const stream = Object.assign(new PassThrough({ encoding: 'utf8' }), { isTTY })
  return { out: new Output(stream as unknown as NodeJS.WriteStream, {}), written: () => stream.read() }
}

test.each([true, false])(
  "control characters are escaped in every line, except for the command's own colour codes (terminal: %s)",
  (isTTY) => {
    const { out, written } = output(isTTY)
    out.line(out.colours.red(`${HOSTILE}\n`))
    expect(written()).toBe(`${out.colours.red(`${ESCAPED}\n`)}\n`)
    out.line(JSON.stringify({ group: HOSTILE }))
    const json = written()
    expect([/^[ -~]*\n$/.test(json), JSON.parse(json)]).toEqual([true, { group: HOSTILE }])
  },
)

test.each([
  [true, ESCAPED],
  [false, HOSTILE],
])('data is escaped only if it is written to a terminal (terminal: %s)', async (isTTY, expected) => {
  const { out, written } = output(isTTY)
  await out.write(HOSTILE)
  expect(written()).toBe(expected)
})

test('a nonexistent date is rejected, and valid dates give the same result as new Date()', () => {
  vi.stubEnv('TZ', 'Europe/Berlin')
  onTestFinished(() => void vi.unstubAllEnvs())
  for (const text of ['2025-02-29', '2025-2-31', '2025-04-31T10:00Z', '2025-06-31 10:00', '2025-Feb-30', '2100-02-29'])
    expect(() => parseBefore(text), text).toThrow('no such day')
  expect(() => parseBefore('2026-03-29T02:30')).toThrow('skips that time')
  const valid = [
    '2024-02-29',
    '2026-3-1',
    '2026-03',
    '2026-03-29T02:30Z',
    '2026-02-28T24:00',
    '2026-Mar-31',
    '0001-01-01',
  ]
  for (const text of [...valid, '2026-01-31T23:00:00-05:00']) expect(parseBefore(text), text).toEqual(new Date(text))
})
