// Entry point of a node's maintenance threads. See `MaintenanceThreads`.

import { type AnswerMessage, answerCall, type CallMessage, NodeFileSystem } from '@walrus-log/core'
import { maintenanceTasksOn } from './maintenance-tasks.js'

const fs = new NodeFileSystem()

export default function runTask({ call, stop }: { call: CallMessage; stop: Int32Array }): Promise<AnswerMessage> {
  const tasks = maintenanceTasksOn(fs, () => Atomics.load(stop, 0) === 1)
  return new Promise((resolve) => answerCall(tasks, call, resolve))
}
