import { orders, receipts } from './log.js'

process.send?.('working')
await orders.consumer('receipts').transform(({ value }, transaction) => {
  transaction.append(receipts, { order: value.id })
})
