import { utimesSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { defineJournaledActor } from '#actors/index.js'
import { openInlineLog } from '../log/fixture.js'
import { program } from '../system/program.js'

const EDITED = [expect.stringContaining('keep their earlier definition'), { code: 'WALRUS_ENTITIES' }]

function warnings(): unknown[] {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => spy.mockRestore())
  return spy.mock.calls
}

const withFee = (fee: number) =>
  defineJournaledActor<{ fee(): number }, number, number>({
    initial: 0,
    apply: (state) => state,
    commands: () => ({ fee: () => fee }),
  })

test('a changed definition causes a warning while the old one is running, and takes effect once the old one is closed', async () => {
  const warned = warnings()
  const walrus = await openInlineLog()
  const [before, after] = [withFee(1), withFee(2)]
  const first = await walrus.entities(before, { topic: 'accounts' })
  await walrus.entities(before, { topic: 'accounts' })
  expect(warned).toEqual([])
  await walrus.entities(after, { topic: 'accounts' })
  await first.close()
  expect(await (await walrus.entities(after, { topic: 'accounts' })).get('a').ask.fee()).toBe(2)
  expect(warned).toEqual([EDITED])
})

test('an edited module causes a warning even if its entities are restarted, because the thread has cached it', async () => {
  const warned = warnings()
  const module = program({
    'account.js': `import { defineJournaledActor } from 'walrus-log'
      export default defineJournaledActor({ initial: 0, apply: (state) => state, commands: () => ({}) })`,
  })('account.js')
  const walrus = await openInlineLog()
  const first = await walrus.entities(module, { topic: 'accounts', threads: 1 })
  await walrus.entities(module, { topic: 'accounts', threads: 1 })
  expect(warned).toEqual([])
  await first.close()
  utimesSync(module, 1, 1)
  await walrus.entities(module, { topic: 'accounts', threads: 1 })
  expect(warned).toEqual([EDITED])
})
