// A service that uses only KafkaJS. It writes a receipt for each order.

/** Resolves to a function that stops the service. @param {import('kafkajs').Kafka} kafka */
export async function startReceipts(kafka) {
  const producer = kafka.producer()
  const consumer = kafka.consumer({ groupId: 'receipts', maxWaitTimeInMs: 100 })
  await producer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({
    async eachMessage({ message: { key, value } }) {
      const { count, cents } = JSON.parse(String(value))
      await producer.send({ topic: 'receipts', messages: [{ key, value: JSON.stringify({ total: count * cents }) }] })
    },
  })
  return async () => {
    await consumer.disconnect()
    await producer.disconnect()
  }
}
