import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const LIBRARY = fileURLToPath(new URL('../../../../dist/lib', import.meta.url))

/** Parses the module inside a static block, where `await` is a syntax error except in nested `async` functions. */
function parseWithoutAwait(source: string): void {
  const statements = source
    .replace(/^(import|export) [^;]*? from ['"][^;]*;$|^import ['"].*;$|^export \{[^;]*\};$/gm, '')
    .replace(/^export (default )?/gm, '')
    .replaceAll('import.meta', '({})')
  new Function(`class Module { static { ${statements}\n } }`)
}

// If a thread is terminated just as a module with a top-level `await` starts, Node aborts the process (nodejs/node#53238). A test cannot
// hit that moment reliably, so this one checks the built modules instead.
test('no module that a thread may load has a top-level await', () => {
  const modules = fs.readdirSync(LIBRARY).filter((file) => /\.c?js$/.test(file) && file !== 'page.js')
  expect(modules).toEqual(expect.arrayContaining(['segment-writer.cjs', 'actor-thread.js']))
  for (const file of modules) {
    const source = fs.readFileSync(path.join(LIBRARY, file), 'utf8')
    expect(() => parseWithoutAwait(source), file).not.toThrow()
  }
  expect(() => parseWithoutAwait('const a = {\n  b: await c(),\n};')).toThrow('reserved word')
})
