// Entry point of a node's tier thread. See `TierThread`.

import { type AnswerMessage, answerCall, type CallMessage } from '@walrus-log/core'
import type { StoreSettings } from '@walrus-log/store/internal/settings.js'
import { workerData } from 'piscina'
import { openBucket } from './open-bucket.js'

const { tasks } = openBucket(workerData as StoreSettings)

export default function runTask(call: CallMessage): Promise<AnswerMessage> {
  return new Promise((resolve) => answerCall(tasks, call, resolve))
}
