import { expect, test } from 'vitest'
import {
  type AskedQuestion,
  type InFlightAttempt,
  LIST_MS,
  MemberQuestions,
  QUESTIONS_MAX,
  type Question,
} from '#core/cursor/member-questions.js'

const MEMBERS = [0, 1, 2].map((id) => ({ id, partitions: [id] }))
const LIST = { kind: 'list', limit: 2 } as const

function fixture() {
  const timers = new Map<() => void, number>()
  const sent: (AskedQuestion & { member: number })[] = []
  let count = 0
  const after = (ms: number, action: () => void) =>
    timers.set(action, ms) && { cancel: () => void timers.delete(action) }
  const questions = new MemberQuestions({ after, random: () => ++count / 1024 })
  const ask = (question: Question, group = 'g', canAnswer = true) =>
    questions.ask(
      { group, topic: 't', createdMs: 1, question },
      MEMBERS,
      (member, asked) => sent.push({ member, ...asked }) > 0 && canAnswer,
    )
  return { timers, sent, questions, ask }
}

const recordsAt = (partition: number, ...times: number[]) =>
  times.map((timestamp) => ({ partition, offset: timestamp, timestamp }) as InFlightAttempt)

test('a list has the oldest records of the members that answer in time, each once', async () => {
  const { timers, sent, questions, ask } = fixture()
  const listing = ask(LIST)
  const [{ id }] = sent
  for (const member of [0, 0]) questions.answer({ member, id, answer: recordsAt(0, 1, 5) })
  questions.answer({ member: 1, id, answer: recordsAt(1, 3) })
  expect([questions.openFor(1), questions.openFor(2)]).toEqual([[], [{ id, question: LIST }]])
  expect([...timers.values()]).toEqual([LIST_MS])
  for (const action of timers.keys()) action()
  const records = [
    { timestamp: 1, member: { id: 0 } },
    { timestamp: 3, member: { id: 1 } },
  ]
  expect(await listing).toMatchObject({ records, partitions: [0, 1], silent: [{ id: 2 }] })
  expect(questions.openFor(2)).toEqual([])
})

test("a repair goes to the partition's member, and does not wait for one that has left or cannot answer", async () => {
  const { timers, sent, questions, ask } = fixture()
  const repair = { kind: 'fail', partition: 1, offset: 7 } as const
  const asked = ask(repair)
  expect(sent).toMatchObject([{ member: 1 }])
  questions.answer({ member: 0, id: sent[0].id, answer: 'done' })
  questions.left(1)
  expect(await asked).toMatchObject({ repair: 'nothing', silent: [{ id: 1 }] })
  expect(await ask(repair, 'g', false)).toMatchObject({ silent: [{ id: 1 }] })
  expect(await ask({ ...repair, partition: 9 })).toMatchObject({ repair: 'nothing', silent: [] })
  expect(timers.size).toBe(0)
})

test("one group's open questions are bounded, and stop no other group", async () => {
  const { questions, ask } = fixture()
  const open = Array.from({ length: QUESTIONS_MAX }, () => ask(LIST))
  await expect(ask(LIST)).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' })
  open.push(ask(LIST, 'other'))
  questions.close()
  expect((await Promise.all(open)).map(({ silent }) => silent.length)).toEqual(open.map(() => 3))
})
