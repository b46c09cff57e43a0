import { setTimeout as sleep } from 'node:timers/promises'
import { work } from './jobs.js'

process.send?.('working')
await work(async ({ pages }, { signal, report }) => {
  for (let page = 1; page <= pages; page++) {
    await sleep(5, undefined, { signal })
    await report(page / pages)
  }
  return `report of ${pages} pages`
})
