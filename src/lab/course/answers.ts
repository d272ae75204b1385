/** Judges the answers of a `predict-*` exercise, which are lines such as `a = 12`. A report never gives the right one. */
import type { TraceEvent } from '../../platform/trace.ts'
import type { Language, PredictExercise } from './exercise.ts'
import { eventsText, type Verdict } from './grade.ts'

const english = new Map(Object.entries({ linealizable: 'linearizable', secuencial: 'sequential', ninguno: 'none' }))

export function judgeAnswers({ questions }: PredictExercise, text: string, language: Language): Verdict[] {
  const lines = text.split('\n').map((line) => /^([a-z])\s*[=:)]([^#]*)/.exec(line.trim().toLowerCase()))
  const answersTo = (letter: string): string[][] =>
    lines.map((line) => wordsOf(line?.[1] === letter ? line[2] : '')).filter(({ length }) => length > 0)
  const letters = Object.keys(questions)
  const distinct = new Set(letters.map((letter) => answersTo(letter).join()))
  if (distinct.size === 1 && !distinct.has('')) {
    const words = {
      en: 'The same answer to every question earns nothing.',
      es: 'La misma respuesta a todas las preguntas no da puntos.',
    }
    return [{ checks: letters, flaw: { text: words[language] } }]
  }
  return Object.entries(questions).map(([letter, question]) => {
    const checks = [letter]
    const [given, other] = answersTo(letter)
    if (given === undefined || other !== undefined) {
      const words = { en: `Give one answer, as "${letter} = …".`, es: `Da una sola respuesta, como "${letter} = …".` }
      return { checks, flaw: { text: words[language] } }
    }
    const events: TraceEvent[] = []
    const answer = question.answer((event) => void events.push(event))
    const right = typeof answer === 'object' ? [...answer].map(String) : [String(answer)]
    if (answer instanceof Set) for (const words of [given, right]) words.sort()
    if (given.join() === right.join()) return { checks }
    const wrong = { en: 'The run gives another answer.', es: 'La ejecución da otra respuesta.' }
    return { checks, flaw: { text: wrong[language], ...(events.length > 0 && { trace: eventsText(events) }) } }
  })
}

function wordsOf(text = ''): string[] {
  return (text.match(/-?[a-z\d]+/g) ?? []).map((word) => english.get(word) ?? word)
}
