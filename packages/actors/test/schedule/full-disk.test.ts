import { expect, onTestFinished, test, vi } from 'vitest'
import { Faults } from '../log/faults.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'

const faults = new Faults()

test('on a full disk, a recurring job can be added again, but not changed', async () => {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
  const walrus = await openLog(temporaryDirectory(), { writerThreadsMax: 1, fileSystem: Faults.fileSystem })
  const reports = await walrus.queue('reports')
  const monthly = { id: 'monthly', cron: '0 2 1 * *', tenant: 'acme' }
  await reports.add('May', monthly)
  const before = await reports.topic.scheduled()

  faults.inject({ action: 'ENOSPC', at: 1, times: 1_000_000, kinds: ['write'] })
  onTestFinished(() => faults.heal())
  expect(await reports.add('May', monthly)).toEqual({ id: 'monthly', isNew: false })
  await expect(reports.add('June', monthly)).rejects.toMatchObject({ code: 'DISK_FULL' })
  for (const change of [{ id: 'other' }, { cron: '0 3 1 * *' }, { tenant: 'initech' }])
    await expect(reports.add('May', { ...monthly, ...change })).rejects.toMatchObject({ code: 'DISK_FULL' })
  faults.heal()
  expect(await reports.topic.scheduled()).toEqual(before)
})
