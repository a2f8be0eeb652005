// The menu that exports what is shown.

import { messageOf } from '../data/use-query';
import { Icon } from './icons';
import { Popover } from './popover';

export interface ExportItem {
  text: string;
  note: string;
  run: () => void | Promise<void>;
}

interface Props {
  /** Says what the files will hold, or why none can be saved. */
  title: string;
  items: ExportItem[];
  isReady: boolean;
  fail: (message: string) => void;
}

export function ExportMenu({ title, items, isReady, fail }: Props) {
  return (
    <Popover
      label="Export"
      align="right"
      className="button quiet"
      button={
        <>
          <Icon name="download" />
          <span className="wide">Export</span>
        </>
      }
    >
      {(close) => (
        <div className="choices exports">
          <p className="panel-title">{title}</p>
          {items.map((item) => (
            <button
              type="button"
              key={`${item.text} ${item.note}`}
              disabled={!isReady}
              className="option"
              onClick={() => {
                close();
                Promise.resolve(item.run()).catch((error: unknown) => fail(messageOf(error)));
              }}
            >
              <span className="option-text">{item.text}</span>
              <span className="option-note">{item.note}</span>
            </button>
          ))}
        </div>
      )}
    </Popover>
  );
}
