import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const DIST = fileURLToPath(new URL('../../dist', import.meta.url))
const RELATIVE_IMPORT = /\b(?:from |import |import\()["'](\.\.?\/[^"']+)["']/g
const COMMENT_LINE = /^\s*(\/\/|\/?\*).*$/gm

test('the published package has every file that its modules import', () => {
  const imports = readdirSync(DIST, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.js'))
    .flatMap((file) => {
      const code = readFileSync(join(DIST, file), 'utf8').replace(COMMENT_LINE, '')
      return [...code.matchAll(RELATIVE_IMPORT)].map(([, path = '']) => ({ file, path }))
    })
  expect(imports.length).toBeGreaterThan(100)
  expect(imports.filter(({ file, path }) => !existsSync(join(DIST, dirname(file), path)))).toEqual([])
})
