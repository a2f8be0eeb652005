// The switch between panes. Those that most people need are in view, and the others in a menu.

import type { Pane } from '../../data/url';
import { Icon } from '../../ui/icons';
import { Popover } from '../../ui/popover';
import { Segmented } from '../../ui/segmented';
import { COMPACT_PANES, MAIN_PANES, type PaneOption } from './panes';

interface Props {
  panes: PaneOption[];
  pane: Pane;
  isCompact: boolean;
  choose: (pane: Pane) => void;
}

export function PaneChoice({ panes, pane, isCompact, choose }: Props) {
  const main = isCompact ? COMPACT_PANES : MAIN_PANES;
  // The open pane is always in view, so that the switch says what is shown.
  const inView = panes.filter(({ value }) => value === pane || main.includes(value));
  const others = isCompact ? [] : panes.filter((each) => !inView.includes(each));
  return (
    <div className="pane-choice">
      <Segmented label="Pane" value={pane} options={inView} choose={choose} />
      {others.length > 0 && (
        <Popover
          label="More panes"
          className="button quiet"
          button={
            <>
              <span className="wide">More</span>
              <Icon name="chevron" />
            </>
          }
        >
          {(close) => (
            <div className="choices">
              {others.map(({ value, text, title }) => (
                <button
                  type="button"
                  key={value}
                  className="option"
                  title={title}
                  onClick={() => {
                    close();
                    choose(value);
                  }}
                >
                  <span className="option-text">{text}</span>
                </button>
              ))}
            </div>
          )}
        </Popover>
      )}
    </div>
  );
}
