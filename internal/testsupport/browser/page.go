package browser

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"
)

// Navigate opens a URL and waits until its document has loaded.
func (p *Page) Navigate(url string) error {
	var started struct{ LoaderID, ErrorText string }
	if err := p.call("Page.navigate", object{"url": url}, &started); err != nil {
		return err
	}
	if started.ErrorText != "" {
		return fmt.Errorf("opening %s: %s", url, started.ErrorText)
	}
	for end := time.Now().Add(hangTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		p.mu.Lock()
		loaded := p.loaded == started.LoaderID
		p.mu.Unlock()
		if loaded {
			return nil
		}
	}
	return fmt.Errorf("%s did not load within %v", url, hangTimeout)
}

// Eval evaluates a JavaScript expression, and decodes its value as JSON into value unless that is nil.
func (p *Page) Eval(expression string, value any) error {
	var got struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails json.RawMessage
	}
	err := p.call("Runtime.evaluate", object{"expression": expression, "returnByValue": value != nil}, &got)
	switch {
	case err != nil:
		return err
	case got.ExceptionDetails != nil:
		return fmt.Errorf("uncaught exception: %s", got.ExceptionDetails)
	case value == nil:
		return nil
	}
	return json.Unmarshal(got.Result.Value, value)
}

// Focus gives the keyboard focus to the first element that matches a selector.
func (p *Page) Focus(selector string) error {
	return p.Eval(fmt.Sprintf("document.querySelector(%q).focus()", selector), nil)
}

// Keys that Type accepts among its text.
const (
	Enter      = "\r"
	Escape     = "\x1b"
	ArrowRight = "\uf703" // a private-use code point
)

var namedKeys = map[string]object{
	Enter:      {"key": "Enter", "code": "Enter", "windowsVirtualKeyCode": 13, "text": "\r"},
	Escape:     {"key": "Escape", "code": "Escape", "windowsVirtualKeyCode": 27},
	ArrowRight: {"key": "ArrowRight", "code": "ArrowRight", "windowsVirtualKeyCode": 39},
}

// Type presses and releases a key for each character.
func (p *Page) Type(text string) error {
	for _, r := range text {
		for _, kind := range []string{"keyDown", "keyUp"} {
			event := object{"type": kind, "key": string(r), "text": string(r)}
			if named, ok := namedKeys[string(r)]; ok {
				event = object{"type": kind}
				maps.Copy(event, named)
			}
			if err := p.call("Input.dispatchKeyEvent", event, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// Box is an element's position in the viewport, in CSS pixels.
type Box struct{ X, Y, Width, Height float64 }

// At returns the point at the given fractions of the box's width and height.
func (b Box) At(x, y float64) Point { return Point{b.X + x*b.Width, b.Y + y*b.Height} }

// Point is a position in the viewport, in CSS pixels.
type Point struct{ X, Y float64 }

// Reveal scrolls the first element that matches a selector to the middle of the viewport, and returns its box.
func (p *Page) Reveal(selector string) (box Box, err error) {
	err = p.Eval(fmt.Sprintf(`(e => (e.scrollIntoView({block: "center"}), e.getClientRects()[0].toJSON()))(document.querySelector(%q))`,
		selector), &box)
	return box, err
}

// Hover moves the pointer.
func (p *Page) Hover(to Point) error { return p.mouse("mouseMoved", "none", to) }

// Drag presses the left button at the first point, moves through the others, and releases it. One point is a click.
func (p *Page) Drag(path ...Point) error {
	err := errors.Join(p.Hover(path[0]), p.mouse("mousePressed", "left", path[0]))
	for _, to := range path[1:] {
		err = errors.Join(err, p.mouse("mouseMoved", "left", to))
	}
	return errors.Join(err, p.mouse("mouseReleased", "left", path[len(path)-1]))
}

// Click clicks the middle of the first element that matches a selector.
func (p *Page) Click(selector string) error {
	box, err := p.Reveal(selector)
	if err != nil {
		return err
	}
	return p.Drag(box.At(.5, .5))
}

func (p *Page) mouse(kind, button string, at Point) error {
	return p.call("Input.dispatchMouseEvent", object{"type": kind, "button": button, "clickCount": 1, "x": at.X, "y": at.Y}, nil)
}

// Resize sets the size of the viewport, in CSS pixels.
func (p *Page) Resize(width, height int) error {
	return p.call("Emulation.setDeviceMetricsOverride",
		object{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// SetColorScheme sets prefers-color-scheme to "light" or "dark".
func (p *Page) SetColorScheme(scheme string) error {
	return p.call("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// Screenshot returns the whole document as a PNG image.
func (p *Page) Screenshot() ([]byte, error) {
	var image struct{ Data []byte }
	err := p.call("Page.captureScreenshot", object{"captureBeyondViewport": true}, &image)
	return image.Data, err
}
