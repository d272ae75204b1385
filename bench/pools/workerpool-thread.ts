/**
 * What workerpool's threads run: it needs a script that registers its functions.
 */
import workerpool from 'workerpool'
import { nullTask } from '../tasks/null-task.ts'
import { lengthOf } from './buffer-task.ts'

workerpool.worker({ nullTask, lengthOf, moveBack })

function moveBack(buffer: ArrayBuffer): unknown {
  return new workerpool.Transfer(buffer, [buffer])
}
